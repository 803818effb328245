package show

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/node/inspectpb"
)

// keyedVersion is a version as Blame shows it, plus its key.
type keyedVersion struct {
	Key []byte `json:"key"`
	*inspectpb.KeyVersion
	diff Change
}

// Versions converts the history of one key for Blame.
func Versions(history *pb.WatchResponse, authors Authors) *inspectpb.HistoryResponse {
	r := &inspectpb.HistoryResponse{
		Revision: history.GetHeader().GetRevision(), CompactRevision: history.GetCompactRevision(),
	}
	for _, v := range slices.Backward(keyedVersions(history.GetEvents(), authors)) {
		r.Versions = append(r.Versions, v.KeyVersion)
	}
	return r
}

// BlameRange is Blame for the history of many keys. Events before the index first serve only as
// the base of diffs.
func BlameRange(history *pb.WatchResponse, first int, authors Authors, view View) Printable {
	versions := keyedVersions(history.GetEvents(), authors)[first:]
	slices.Reverse(versions)
	return Printable{
		value: struct {
			Revision        int64          `json:"revision"`
			Versions        []keyedVersion `json:"versions,omitempty"`
			CompactRevision int64          `json:"compact_revision,omitempty"`
			More            bool           `json:"more,omitempty"`
		}{history.GetHeader().GetRevision(), versions, history.GetCompactRevision(), first > 0},
		simple: func(w *simpleWriter) {
			values := valueWriter{simpleWriter: w, View: view}
			for _, v := range versions {
				before := view.decodeValue(v.Key, v.diff.Now)
				after := view.decodeValue(v.Key, v.diff.Then)
				values.writeBlame(w.plain(v.Key)+"  ", v.KeyVersion, before, after)
			}
			values.writeFooter()
		},
		fields: func(w *fieldsWriter) {
			w.value("Revision", history.GetHeader().GetRevision())
			w.value("CompactRevision", history.GetCompactRevision())
			for _, v := range versions {
				w.quoted("Key", v.Key)
				w.version(v.KeyVersion)
			}
		},
		table: func() (header []string, rows rows) {
			for _, v := range versions {
				row := []string{strconv.FormatInt(v.ModRevision, 10), eventType(v.KeyVersion).String(),
					Plain(string(v.Key))}
				row = append(row, authorCells(v.Author)...)
				rows = append(rows, append(row, view.cell(v.Key, v.diff.Then)))
			}
			return []string{"Revision", "Type", "Key", "Time", "User", "Address", "Value"}, rows
		},
	}
}

func keyedVersions(events []*mvccpb.Event, authors Authors) (versions []keyedVersion) {
	previous := map[string]*mvccpb.KeyValue{}
	for _, e := range events {
		kv := e.GetKv()
		v := &inspectpb.KeyVersion{
			CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision, Version: kv.Version,
			Value: kv.Value, Lease: kv.Lease, Deleted: e.GetType() == mvccpb.Event_DELETE,
			Author: authors[kv.ModRevision],
		}
		diff := Change{Now: previous[string(kv.Key)], Then: valueOf(v)}
		previous[string(kv.Key)] = diff.Then
		versions = append(versions, keyedVersion{kv.Key, v, diff})
	}
	return versions
}
