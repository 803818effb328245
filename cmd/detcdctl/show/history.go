package show

import (
	"fmt"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/node/inspectpb"
)

// History shows what happened to keys, in the order of revisions: the events that a watch from the past would tell.
func History(r *pb.WatchResponse, values bool, view View) Answer {
	return HistoryWithAuthors(r, nil, values, view)
}

// Authors records who wrote each revision, and when.
type Authors map[int64]*inspectpb.Author

// HistoryWithAuthors is History with times and authors in the simple and table formats, unless
// authors is nil.
func HistoryWithAuthors(r *pb.WatchResponse, authors Authors, values bool, view View) Answer {
	return Answer{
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

// eventValue is what a key is after an event; nil: it is deleted.
func eventValue(e *mvccpb.Event) *mvccpb.KeyValue {
	if e.GetType() == mvccpb.Event_DELETE {
		return nil
	}
	return e.GetKv()
}

// historyWriter writes the values of events, the oldest first.
type historyWriter struct {
	valueWriter
	last map[string]*mvccpb.KeyValue // of the keys whose last value was an object
}

// writeValue writes a value as one line. Of an object it writes what differs from the key's last one.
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
	if before.KeyValue == nil && after.GetVersion() > 1 { // it is not known what has changed
		addedMark = " "
	}
	w.writeChange(before, after, addedMark)
}

// formatLeaseID is a lease's id as people are shown it; empty: no lease.
func formatLeaseID(id int64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", id)
}
