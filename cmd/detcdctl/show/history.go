package show

import (
	"fmt"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/node/inspectpb"
)

// History shows the events of keys in revision order.
func History(r *pb.WatchResponse, values bool, view View) Printable {
	return HistoryWithAuthors(r, nil, values, view)
}

// Authors maps revisions to their authors and times.
type Authors map[int64]*inspectpb.Author

// HistoryWithAuthors is History with times and authors in the simple and table formats, unless
// authors is nil.
func HistoryWithAuthors(r *pb.WatchResponse, authors Authors, values bool, view View) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			history := historyWriter{valueWriter{simpleWriter: w, View: view}, map[string]*mvccpb.KeyValue{}}
			for _, e := range r.GetEvents() {
				revision := e.GetKv().GetModRevision()
				by := ""
				if authors != nil {
					by = "  " + byline(authors[revision])
				}
				w.printf("%d %s %s%s\n", revision, e.GetType(), w.plain(e.GetKv().GetKey()), by)
				if values {
					history.writeValue(e)
				}
			}
			history.writeFooter()
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			w.value("CompactRevision", r.GetCompactRevision())
			for _, e := range r.GetEvents() {
				w.value("Type", e.GetType())
				w.keyValue("", e.GetKv())
			}
		},
		table: func() (header []string, rows rows) {
			header = []string{"Revision", "Type", "Key", "Version", "Lease"}
			if authors != nil {
				header = append(header, "Time", "User", "Address")
			}
			if values {
				header = append(header, "Value")
			}
			for _, e := range r.GetEvents() {
				kv := e.GetKv()
				row := []string{strconv.FormatInt(kv.GetModRevision(), 10), e.GetType().String(), Plain(string(kv.GetKey())), strconv.FormatInt(kv.GetVersion(), 10), formatLeaseID(kv.GetLease())}
				if authors != nil {
					row = append(row, authorCells(authors[kv.GetModRevision()])...)
				}
				if values {
					row = append(row, view.cell(kv.GetKey(), eventValue(e)))
				}
				rows = append(rows, row)
			}
			return header, rows
		},
	}
}

// eventValue returns the key-value pair after an event, or nil for a deletion.
func eventValue(e *mvccpb.Event) *mvccpb.KeyValue {
	if e.GetType() == mvccpb.Event_DELETE {
		return nil
	}
	return e.GetKv()
}

// historyWriter writes the values of events, oldest first.
type historyWriter struct {
	valueWriter
	last map[string]*mvccpb.KeyValue // by key, if the last value was an object
}

// writeValue writes a value as one line, or an object as a diff from the key's previous value.
func (w *historyWriter) writeValue(e *mvccpb.Event) {
	key := e.GetKv().GetKey()
	before, after := w.decodeValue(key, w.last[string(key)]), w.decodeValue(key, eventValue(e))
	delete(w.last, string(key))
	if after.decoded.Tree != nil {
		w.last[string(key)] = after.KeyValue
	} else if !after.decoded.Secret && after.decoded.Note == "" {
		w.line(w.excerpt(w.plain(e.GetKv().GetValue()), ""))
		return
	}
	addedMark := "+"
	if before.KeyValue == nil && after.GetVersion() > 1 { // the previous version is unknown
		addedMark = " "
	}
	w.writeChange(before, after, addedMark)
}

// formatLeaseID returns a lease ID in hexadecimal, or "" for no lease.
func formatLeaseID(id int64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", id)
}
