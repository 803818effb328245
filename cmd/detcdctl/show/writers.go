package show

import (
	"bufio"
	"fmt"
	"slices"
	"strconv"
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
		w.bytesLine(kv.GetKey(), w.name)
	}
	w.bytesLine(kv.GetValue(), w.text)
}

// bytesLine writes a key or value as one line. It allocates only for a terminal, as a response may
// have millions of them. A write error is kept by the buffer, and reported by its Flush.
func (w *simpleWriter) bytesLine(b []byte, escape func(string) string) {
	switch {
	case w.Hex:
		for chunk := range slices.Chunk(b, hexChunkBytes) {
			_, _ = w.Write(appendHex(available(w.Writer, 4*len(chunk)), chunk))
		}
	case w.Escape:
		_, _ = w.WriteString(escape(string(b)))
	default:
		_, _ = w.Write(b)
	}
	_ = w.WriteByte('\n')
}

// hexChunkBytes keeps the hexadecimal form of a large value within the output buffer.
const hexChunkBytes = 1 << 10

// available returns w's free buffer to append to. It flushes first if size bytes would not fit.
func available(w *bufio.Writer, size int) []byte {
	if w.Available() < size {
		_ = w.Flush() // the last Flush repeats the error
	}
	return w.AvailableBuffer()
}

// appendHex appends each byte of b in the form \x00.
func appendHex(dst, b []byte) []byte {
	const digits = "0123456789abcdef"
	for _, c := range b {
		dst = append(dst, '\\', 'x', digits[c>>4], digits[c&15])
	}
	return dst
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
	return string(appendHex(make([]byte, 0, 4*len(b)), b))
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
	w.end(appendQuoted(w.begin(name, 4*len(value)), value))
}

// number is value for an integer. Like quoted, it avoids fmt, as it runs for each key.
func (w *fieldsWriter) number(name string, value int64) {
	w.end(strconv.AppendInt(w.begin(name, 20), value, 10))
}

// begin returns the start of a line, for a value of up to size bytes. end writes the line.
func (w *fieldsWriter) begin(name string, size int) []byte {
	line := append(available(w.Writer, len(name)+size+len(`"" : ""`+"\n")), '"')
	return append(append(line, name...), `" : `...)
}

func (w *fieldsWriter) end(line []byte) { _, _ = w.Write(append(line, '\n')) }

// appendQuoted is strconv.AppendQuote, which takes five times as long for printable ASCII.
func appendQuoted(dst, b []byte) []byte {
	quoted := append(dst, '"')
	for _, c := range b {
		if c < ' ' || c > '~' {
			return strconv.AppendQuote(dst, string(b))
		}
		if c == '"' || c == '\\' {
			quoted = append(quoted, '\\')
		}
		quoted = append(quoted, c)
	}
	return append(quoted, '"')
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
	w.number(name, id)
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
	w.number(prefix+"CreateRevision", kv.GetCreateRevision())
	w.number(prefix+"ModRevision", kv.GetModRevision())
	w.number(prefix+"Version", kv.GetVersion())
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
