package requestlog

import (
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"
)

const (
	// maxTextBytes is how much of a key or name is logged. Escaping can triple it.
	maxTextBytes = 256
	// truncated ends a longer text. It is unambiguous, as a text's own % is escaped.
	truncated = "%..."
)

var lineBuffers = sync.Pool{New: func() any { return new(fields) }}

// write logs a record, if the log selects it. It may run between turns of the event loop, so it
// encodes by hand, without allocating.
func (c *Call) write(r *record, start time.Time, res result) {
	if !c.log.selects(&r.request, res) {
		return
	}
	now := time.Now()
	buffer := lineBuffers.Get().(*fields)
	f := append((*buffer)[:0], `{"level":"info","ts":"`...)
	f = now.UTC().AppendFormat(f, "2006-01-02T15:04:05.000000Z")
	f = append(f, `","msg":"request"`...)
	f = f.text("user", c.user()).address("remote", c.remote).text("method", c.method)
	f = append(f, r.fields...)
	f = f.text("result", res.code.String())
	if res.text != "" {
		f = f.text("error", res.text)
	}
	if res.denied {
		f = f.bool("denied", true)
	}
	f = f.int("revision", r.revision)
	f = f.int("request-bytes", r.requestBytes).int("response-bytes", r.responseBytes)
	f = f.int("duration-us", now.Sub(start).Microseconds())
	*buffer = append(f, "}\n"...)
	c.log.out.Add(*buffer)
	lineBuffers.Put(buffer)
}

// fields is part of a JSON object. Each method appends a comma and a field.
type fields []byte

func (f fields) name(name string) fields {
	f = append(f, `,"`...)
	f = append(f, name...)
	return append(f, `":`...)
}

func (f fields) int(name string, n int64) fields { return strconv.AppendInt(f.name(name), n, 10) }
func (f fields) bool(name string, b bool) fields { return strconv.AppendBool(f.name(name), b) }
func (f fields) text(name, text string) fields   { return f.bytes(name, []byte(text)) }

// id appends a member or lease id in hex, as etcd's tools show it.
func (f fields) id(name string, id uint64) fields {
	return f.text(name, strconv.FormatUint(id, 16))
}

func (f fields) address(name string, a net.Addr) fields {
	switch a := a.(type) {
	case nil:
		return f.text(name, "")
	case *net.TCPAddr:
		var text [64]byte
		unmapped := netip.AddrPortFrom(a.AddrPort().Addr().Unmap(), uint16(a.Port))
		return f.bytes(name, unmapped.AppendTo(text[:0]))
	}
	return f.text(name, a.String())
}

// bytes appends untrusted text. JSON cannot hold arbitrary bytes, so they are percent-encoded.
func (f fields) bytes(name string, text []byte) fields {
	const hex = "0123456789ABCDEF"
	f = append(f.name(name), '"')
	for rest := text[:min(len(text), maxTextBytes)]; len(rest) > 0; {
		n := plainBytes(rest)
		f = append(f, rest[:n]...)
		if n < len(rest) {
			f = append(f, '%', hex[rest[n]>>4], hex[rest[n]&15])
			n++
		}
		rest = rest[n:]
	}
	if len(text) > maxTextBytes {
		f = append(f, truncated...)
	}
	return append(f, '"')
}

// plainBytes returns how many leading bytes need no escape.
func plainBytes(text []byte) (n int) {
	for n < len(text) {
		if b := text[n]; ' ' <= b && b <= '~' && b != '%' && b != '"' && b != '\\' {
			n++
			continue
		}
		r, size := utf8.DecodeRune(text[n:])
		if size == 1 || !strconv.IsPrint(r) {
			break
		}
		n += size
	}
	return n
}
