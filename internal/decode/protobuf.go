package decode

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	// maxDepth limits the nesting of objects and lists.
	maxDepth = 100
	// maxJSONBytes limits the size of an object's JSON.
	maxJSONBytes = 8 << 20
)

var (
	errDamaged  = errors.New("it is damaged")
	errTooLarge = errors.New("it is too large")
)

// writer converts protobuf to JSON. It builds no tree, so it allocates only the output. It stops at
// the first error.
type writer struct {
	out   []byte
	depth int
	err   error
}

// genericMessage returns the fields that all kinds have.
func genericMessage() message { return message{1: {name: "metadata", typ: "meta/v1.ObjectMeta"}} }

// toJSON returns the JSON of an object. Fields that the table lacks are named by their numbers.
func toJSON(apiVersion, kind, body []byte) ([]byte, error) {
	m := lookupMessage(string(apiVersion) + "." + string(kind))
	if m == nil {
		m = genericMessage()
	}
	w := writer{out: []byte{'{'}}
	w.name([]byte("apiVersion"))
	w.str(apiVersion)
	w.name([]byte("kind"))
	w.str(kind)
	w.fields(m, body)
	w.raw("}")
	if !w.ok() {
		return nil, w.err
	}
	return w.out, nil
}

// ok enforces the size limit, and reports whether to continue.
func (w *writer) ok() bool {
	if len(w.out) > maxJSONBytes {
		w.err = errTooLarge
	}
	return w.err == nil
}

// expect records an error unless cond holds, and reports whether to continue.
func (w *writer) expect(cond bool) bool {
	if !cond {
		w.err = errDamaged
	}
	return w.ok()
}

// fields writes a message's fields into the open object.
func (w *writer) fields(m message, b []byte) {
	w.depth++
	w.expect(w.depth <= maxDepth && wellFormed(b))
	for len(b) > 0 && w.ok() {
		first, items, rest := cutField(b)
		f, known := m[first.number]
		_, more, _ := cutItem(items)
		if b = rest; !known {
			f = field{name: "field " + strconv.Itoa(int(first.number)), typ: "unknown"}
			if len(more) > 0 {
				f.shape = list
			}
		}
		if f.shape == list || f.shape == mapping {
			w.name([]byte(f.name))
			w.repeated(f, items)
		} else if w.expect(len(more) == 0) {
			w.singular(f, first)
		}
	}
	w.depth--
}

// singular writes a single-valued field, unless Kubernetes' JSON omits it.
func (w *writer) singular(f field, it item) {
	switch {
	case f.name == "":
		if w.expect(it.isBytes) {
			w.fields(lookupMessage(f.typ), it.bytes)
		}
	case f.shape == omitZero && it.integer == 0 && len(it.bytes) == 0:
	default:
		before := len(w.out)
		w.name([]byte(f.name))
		w.value(f.typ, it)
		if bytes.HasSuffix(w.out, []byte("null")) {
			w.out = w.out[:before]
		}
	}
}

// repeated writes a list or a map. A map item is a message with a key and a value.
func (w *writer) repeated(f field, items []byte) {
	brackets := "[]"
	if f.shape == mapping {
		brackets = "{}"
	}
	w.raw(brackets[:1])
	for len(items) > 0 && w.ok() {
		var it item
		if it, items, _ = cutItem(items); f.shape == list {
			w.comma()
			w.value(f.typ, it)
		} else if w.expect(it.isBytes && wellFormed(it.bytes)) {
			w.name(findItem(it.bytes, 1).bytes)
			w.value(f.typ, findItem(it.bytes, 2))
		}
	}
	w.raw(brackets[1:])
}

// value writes one value of a type from the table.
func (w *writer) value(typ string, it item) {
	if typ == "unknown" {
		w.unknownValue(it)
		return
	}
	missing := it.number == 0 // a map entry without a value has the zero value
	if !w.expect(missing || it.isBytes != (typ == "int" || typ == "bool")) {
		return
	}
	switch typ {
	case "int":
		w.integer(it.integer)
	case "bool":
		w.out = strconv.AppendBool(w.out, it.integer != 0)
	case "string":
		w.str(it.bytes)
	case "bytes":
		w.base64(it.bytes)
	default:
		if w.expect(wellFormed(it.bytes)) {
			w.message(typ, it.bytes)
		}
	}
}

// message writes a value that is stored as a message. Most become JSON objects.
func (w *writer) message(typ string, b []byte) {
	switch first := findItem(b, 1); typ {
	case "time":
		w.time(b, time.RFC3339)
	case "microtime":
		w.time(b, "2006-01-02T15:04:05.000000Z07:00")
	case "duration":
		w.str([]byte(time.Duration(first.integer).String()))
	case "quantity":
		w.str(first.bytes)
	case "intorstring":
		if first.integer == 0 {
			w.integer(findItem(b, 2).integer)
		} else {
			w.str(findItem(b, 3).bytes)
		}
	case "strings":
		w.repeated(field{shape: list, typ: "string"}, b)
	case "json":
		w.json(first.bytes)
	default:
		w.object(lookupMessage(typ), b)
	}
}

func (w *writer) object(m message, b []byte) {
	w.raw("{")
	w.fields(m, b)
	w.raw("}")
}

// unknownValue writes a value of unknown type, guessing the type from its bytes.
func (w *writer) unknownValue(it item) {
	switch b := it.bytes; {
	case !it.isBytes:
		w.integer(it.integer)
	case utf8.Valid(b) && !bytes.ContainsFunc(b, unicode.IsControl):
		w.str(b)
	case w.depth < maxDepth/4 && wellFormed(b): // each level rescans its bytes
		w.object(nil, b)
	default:
		w.base64(b)
	}
}

func (w *writer) time(b []byte, layout string) {
	if len(b) == 0 {
		w.raw("null")
		return
	}
	t := time.Unix(findItem(b, 1).integer, findItem(b, 2).integer)
	w.str([]byte(t.UTC().Format(layout)))
}

// json writes a value that is stored as JSON.
func (w *writer) json(b []byte) {
	switch {
	case len(b) == 0:
		w.raw("null")
	case utf8.Valid(b) && json.Valid(b):
		w.out = append(w.out, bytes.TrimSpace(b)...)
	default:
		w.base64(b)
	}
}

func (w *writer) raw(s string) { w.out = append(w.out, s...) }

func (w *writer) integer(n int64) { w.out = strconv.AppendInt(w.out, n, 10) }

func (w *writer) base64(b []byte) {
	w.out = append(base64.StdEncoding.AppendEncode(append(w.out, '"'), b), '"')
}

// comma writes a separator, except at the start of an object or list.
func (w *writer) comma() {
	if last := w.out[len(w.out)-1]; last != '{' && last != '[' {
		w.raw(",")
	}
}

func (w *writer) name(name []byte) {
	w.comma()
	w.str(name)
	w.raw(":")
}

// str writes a string. Unlike encoding/json it stops at the size limit, as an escape takes six
// bytes.
func (w *writer) str(b []byte) {
	const hex = "0123456789abcdef"
	w.raw(`"`)
	for len(b) > 0 && w.ok() {
		c, size := utf8.DecodeRune(b)
		switch b = b[size:]; {
		case c == '"' || c == '\\':
			w.out = append(w.out, '\\', byte(c))
		case c < ' ':
			w.out = append(w.out, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		default:
			w.out = utf8.AppendRune(w.out, c)
		}
	}
	w.raw(`"`)
}
