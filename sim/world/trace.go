package world

import (
	"bufio"
	"io"
	"strconv"
)

// Tracer writes each event and note as a line of text:
//
//	NUMBER TIME KIND HOST A B FINGERPRINT
//
// NUMBER counts events, and TIME is the true time in seconds. A and B depend on the kind: for a
// message, they are the sender and the payload's hash. FINGERPRINT is the rolling hash after the
// line. Hosts appear by name, and other numbers in hex. Two traces of one seed diverge at the first
// nondeterministic event.
type Tracer struct {
	out   *bufio.Writer
	line  []byte
	names map[uint64]string // by host id
}

// NewTracer returns a tracer that writes to out.
func NewTracer(out io.Writer) *Tracer {
	return &Tracer{out: bufio.NewWriterSize(out, 1<<16), names: make(map[uint64]string)}
}

// Name sets a host's name for later lines.
func (t *Tracer) Name(host uint64, name string) {
	if t != nil {
		t.names[host] = name
	}
}

func (t *Tracer) record(n uint64, now int64, kind Kind, host, a, b, sum uint64) {
	l := strconv.AppendUint(t.line[:0], n, 10)
	l = strconv.AppendInt(append(l, ' '), now/1e9, 10)
	l = append(append(l, '.'), strconv.Itoa(1e9 + int(now%1e9))[1:]...)
	l = append(append(l, ' '), kind.String()...)
	for _, x := range [...]uint64{host, a, b, sum} {
		if name, known := t.names[x]; known {
			l = append(append(l, ' '), name...)
			continue
		}
		l = strconv.AppendUint(append(l, ' '), x, 16)
	}
	t.line = append(l, '\n')
	t.out.Write(t.line) // Flush reports the error
}

// Say adds a comment line. It starts with #, and comparisons skip it.
func (t *Tracer) Say(text string) {
	if t == nil {
		return
	}
	l := append(t.line[:0], "# "...)
	t.line = append(append(l, text...), '\n')
	t.out.Write(t.line) // Flush reports the error
}

// Flush writes the buffered lines, and returns the first write error.
func (t *Tracer) Flush() error { return t.out.Flush() }
