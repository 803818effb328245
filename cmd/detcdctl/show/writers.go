package show

import (
	"bufio"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// simpleWriter writes the simple format.
type simpleWriter struct {
	*bufio.Writer
	Options
}

func (w *simpleWriter) line(args ...any)               { fmt.Fprintln(w, args...) }
func (w *simpleWriter) printf(format string, a ...any) { fmt.Fprintf(w, format, a...) }
func (w *simpleWriter) keyValues(kvs []*mvccpb.KeyValue) {
	for _, kv := range kvs {
		w.keyValue(kv)
	}
}

// keyValue writes the key and the value on separate lines.
func (w *simpleWriter) keyValue(kv *mvccpb.KeyValue) {
	if !w.ValueOnly {
		w.line(w.name(w.bytes(kv.GetKey())))
	}
	w.line(w.text(w.bytes(kv.GetValue())))
}

// name returns a key, user or role as it is for scripts. On a terminal it stays on one line.
func (w *simpleWriter) name(name string) string {
	if w.Escape {
		return Plain(name)
	}
	return name
}

// text is name for a value, which keeps its lines unless it has control characters.
func (w *simpleWriter) text(value string) string {
	if w.Escape && strings.ContainsFunc(strings.ReplaceAll(value, "\r\n", "\n"), isUnsafe) {
		return Plain(value)
	}
	return value
}

func (w *simpleWriter) bytes(b []byte) string {
	if !w.Hex {
		return string(b)
	}
	var s strings.Builder
	for _, c := range b {
		fmt.Fprintf(&s, `\x%02x`, c)
	}
	return s.String()
}

// joinRows writes each row as one comma-separated line.
func (w *simpleWriter) joinRows(rows rows) {
	for _, row := range rows {
		w.line(w.name(strings.Join(row, ", ")))
	}
}

// fieldsWriter writes the fields format: one `"Name" : value` per line.
type fieldsWriter struct {
	*bufio.Writer
	hex bool
}

// value writes a value as Go's fmt prints it.
func (w *fieldsWriter) value(name string, value any) { fmt.Fprintf(w, "\"%s\" : %v\n", name, value) }

// quoted writes a string or bytes as a quoted Go string.
func (w *fieldsWriter) quoted(name string, value []byte) {
	fmt.Fprintf(w, "\"%s\" : %q\n", name, value)
}

// id writes the id of a member or a cluster.
func (w *fieldsWriter) id(name string, id uint64) {
	if w.hex {
		fmt.Fprintf(w, "\"%s\" : %x\n", name, id)
		return
	}
	w.value(name, id)
}

// lease writes the id of a lease, which --hex pads to 16 digits.
func (w *fieldsWriter) lease(name string, id int64) {
	if w.hex {
		fmt.Fprintf(w, "\"%s\" : %016x\n", name, id)
		return
	}
	w.value(name, id)
}

// header writes a response header. It omits a zero revision, as in responses that are not about
// keys.
func (w *fieldsWriter) header(h *pb.ResponseHeader) {
	w.id("ClusterID", h.GetClusterId())
	w.id("MemberID", h.GetMemberId())
	if h.GetRevision() > 0 {
		w.value("Revision", h.GetRevision())
	}
	w.value("RaftTerm", h.GetRaftTerm())
}

func (w *fieldsWriter) keyValue(prefix string, kv *mvccpb.KeyValue) {
	w.quoted(prefix+"Key", kv.GetKey())
	w.value(prefix+"CreateRevision", kv.GetCreateRevision())
	w.value(prefix+"ModRevision", kv.GetModRevision())
	w.value(prefix+"Version", kv.GetVersion())
	w.quoted(prefix+"Value", kv.GetValue())
	w.lease(prefix+"Lease", kv.GetLease())
}

// headerOnly returns a fields format that has only the header.
func headerOnly(h *pb.ResponseHeader) func(*fieldsWriter) {
	return func(w *fieldsWriter) { w.header(h) }
}

// simpleLine returns a simple format of one line.
func simpleLine(format string, args ...any) func(*simpleWriter) {
	return func(w *simpleWriter) { w.printf(format+"\n", args...) }
}

// wording picks the text for a terminal, or the one that scripts rely on.
func (o Options) wording(terminal, piped string) string {
	if o.Terminal {
		return terminal
	}
	return piped
}
