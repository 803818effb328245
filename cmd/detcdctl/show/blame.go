package show

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/internal/decode"
	"github.com/detcd/detcd/node/inspectpb"
)

// Blame shows the author and diff of each version of a key. Versions beyond limit serve only as the
// base of the last diff.
func Blame(key []byte, r *inspectpb.HistoryResponse, limit int, view View) Printable {
	versions := r.GetVersions()
	if limit > 0 && len(versions) > limit {
		versions = versions[:limit]
	}
	resp := &inspectpb.HistoryResponse{Revision: r.GetRevision(), Versions: versions, CompactRevision: r.GetCompactRevision(), More: r.GetMore() || len(versions) < len(r.GetVersions())}
	return Printable{
		message: resp,
		simple: func(w *simpleWriter) {
			values := valueWriter{simpleWriter: w, View: view}
			decoded := func(i int) decodedValue {
				if i == len(r.GetVersions()) {
					return decodedValue{}
				}
				return view.decodeValue(key, valueOf(r.GetVersions()[i]))
			}
			after := decoded(0)
			for i, v := range versions {
				before := decoded(i + 1)
				values.writeBlame("", v, before, after)
				after = before
			}
			values.writeFooter()
		},
		fields: func(w *fieldsWriter) {
			w.value("Revision", resp.Revision)
			w.value("CompactRevision", resp.CompactRevision)
			for _, v := range versions {
				w.version(v)
			}
		},
		table: func() (header []string, rows rows) {
			for _, v := range versions {
				rows = append(rows, slices.Concat([]string{strconv.FormatInt(v.GetModRevision(), 10), eventType(v).String()}, authorCells(v.GetAuthor()),
					[]string{view.cell(key, valueOf(v))}))
			}
			return []string{"Revision", "Type", "Time", "User", "Address", "Value"}, rows
		},
	}
}

// writeBlame writes a version's heading, with label before the author, and its diff.
func (w *valueWriter) writeBlame(
	label string, v *inspectpb.KeyVersion, before, after decodedValue,
) {
	c := Change{Now: before.KeyValue, Then: after.KeyValue}
	addedMark, by := "+", byline(v.GetAuthor())
	if c.Now == nil && v.GetVersion() > 1 { // the previous version is compacted
		addedMark = " "
	} else if names := decode.Managers(before.decoded, after.decoded); names != nil {
		by += " (manager: " + w.excerpt(Plain(strings.Join(names, ", ")), "") + ")"
	}
	w.printf("%d %s %s%s\n", v.GetModRevision(), eventType(v), label+by, c.lease())
	w.writeChange(before, after, addedMark)
}

func (w *fieldsWriter) version(v *inspectpb.KeyVersion) {
	w.value("Change", eventType(v))
	w.number("CreateRevision", v.GetCreateRevision())
	w.number("ModRevision", v.GetModRevision())
	w.number("Version", v.GetVersion())
	w.quoted("Value", v.GetValue())
	w.lease("Lease", v.GetLease())
	w.quoted("User", []byte(v.GetAuthor().GetUser()))
	w.quoted("Address", []byte(v.GetAuthor().GetAddress()))
	w.value("UnixMs", v.GetAuthor().GetUnixMs())
}

// eventType returns the type of the event that created a version.
func eventType(v *inspectpb.KeyVersion) mvccpb.Event_EventType {
	if v.GetDeleted() {
		return mvccpb.Event_DELETE
	}
	return mvccpb.Event_PUT
}

// valueOf returns a version's value and lease, or nil for a deletion.
func valueOf(v *inspectpb.KeyVersion) *mvccpb.KeyValue {
	if v.GetDeleted() {
		return nil
	}
	return &mvccpb.KeyValue{Value: v.GetValue(), Lease: v.GetLease()}
}

// authorCells returns the time, user and client address of a write.
func authorCells(a *inspectpb.Author) []string {
	if a == nil {
		return []string{"unknown", "unknown", "unknown"}
	}
	return []string{time.UnixMilli(a.GetUnixMs()).Format(time.RFC3339), Plain(a.GetUser()), Plain(a.GetAddress())}
}

// byline formats authorCells as part of a line.
func byline(a *inspectpb.Author) string {
	if a == nil {
		return "by unknown"
	}
	s := authorCells(a)
	line := s[0]
	if s[1] != "" {
		line += " by " + s[1]
	}
	if s[2] != "" {
		line += " from " + s[2]
	}
	return line
}
