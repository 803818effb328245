package show

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pmezard/go-difflib/difflib"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/decode"
)

// View says how Blame, History and Restore show values in the formats simple and table. The zero
// View shows all their bytes, for scripts.
type View struct {
	Decode  bool // show objects by field, hide secrets, and cut what is large
	Secrets bool // with Decode: don't hide secrets
	Full    bool // with Decode: cut nothing, and leave no field out
}

const (
	contextLines = 2   // are shown around a line that differs
	linesMax     = 60  // are shown of one change of a key
	lineBytesMax = 200 // are shown of a line
	contextBytes = 40  // are shown of a long line before the place at which it differs
)

// hidden stands in the place of a secret.
const hidden = "(hidden)"

// valueWriter writes the values of one answer, and what differs between them.
type valueWriter struct {
	*simpleWriter
	View
	written  int  // lines of the change at hand
	hid, cut bool // something was left out of the answer
}

// end says how to see what was left out.
func (w *valueWriter) end() {
	if w.hid {
		w.line("Secrets are hidden: --show-secrets shows them.")
	}
	if w.cut {
		w.line("Not all is shown: --full shows the rest.")
	}
}

// version is a value, and what it holds. Without a KeyValue there is no such key.
type version struct {
	*mvccpb.KeyValue
	decoded decode.Value
}

func (v View) read(key []byte, kv *mvccpb.KeyValue) version {
	if !v.Decode || kv == nil {
		return version{KeyValue: kv}
	}
	return version{kv, decode.Read(key, kv.Value)}
}

// tree is what is compared by field; nil: the value has no fields.
func (v version) tree() any {
	if v.KeyValue == nil {
		return decode.Absent{}
	}
	return v.decoded.Tree
}

// ofKubernetes says that Kubernetes has stored the value. Its bytes tell a person little.
func (v version) ofKubernetes() bool { return v.decoded.Kubernetes || v.decoded.Note != "" }

// change writes what differs between two values. What only the second has gets the mark added.
func (w *valueWriter) change(before, after version, added string) {
	w.written = 0
	both := before.KeyValue != nil && after.KeyValue != nil
	if both && bytes.Equal(before.Value, after.Value) {
		return
	}
	w.compare(before, after, added, !w.Secrets && (before.decoded.Secret || after.decoded.Secret))
}

func (w *valueWriter) compare(before, after version, added string, hide bool) {
	byField := func(v version) bool { // of other secrets even the names of fields are hidden
		return v.tree() != nil && !w.Hex && (!hide || v.KeyValue == nil || v.decoded.Kubernetes)
	}
	one, mark := after, added
	if after.KeyValue == nil {
		one, mark = before, "-"
	}
	switch {
	case byField(before) && byField(after):
		w.fields(before.tree(), after.tree(), added, hide, one.decoded.Kubernetes)
	case !hide && (w.Hex || !before.ofKubernetes() && !after.ofKubernetes()):
		w.text("", w.linesOf(before), w.linesOf(after), added)
	case before.KeyValue != nil && after.KeyValue != nil:
		w.compare(before, version{}, added, hide)
		w.written = 0
		w.compare(version{}, after, added, hide)
	case one.decoded.Note != "":
		w.marked(mark, fmt.Sprintf("(%d bytes, %s)", len(one.Value), one.decoded.Note))
		if one.decoded.Secret && !hide { // asked for, and there is nothing better than its bytes
			w.text("", w.linesOf(before), w.linesOf(after), added)
		}
		w.hid = w.hid || hide
	default:
		w.hid = true
		w.marked(mark, hidden)
	}
}

// fields writes the fields that differ, a line for each side.
func (w *valueWriter) fields(before, after any, added string, hide, kubernetes bool) {
	for c := range decode.Changes(before, after) {
		managed := len(c.Path) > 1 && c.Path[0] == ".metadata" && c.Path[1] == ".managedFields"
		if kubernetes && managed && !w.Full { // longer than all the rest, and hardly ever of use
			w.cut = true
			continue
		}
		if w.field(c, added, hide && !decode.Public(c.Path)); w.filled() {
			return
		}
	}
	if w.written == 0 {
		w.marked(" ", "(none of the fields that are shown differs)")
	}
}

func (w *valueWriter) field(c decode.Change, added string, hide bool) {
	name := w.excerpt(c.Path.String(), "")
	if name != "" {
		name += ": "
	}
	was, is := c.Before != decode.Absent{}, c.After != decode.Absent{}
	textBefore, okBefore := c.Before.(string)
	textAfter, okAfter := c.After.(string)
	several := len(textLines(textBefore)) > 1 || len(textLines(textAfter)) > 1
	if several && !hide && okBefore == was && okAfter == is { // such as a file in a ConfigMap
		var before, after []string
		mark := "~"
		if before, after = textLines(textBefore), textLines(textAfter); !was {
			before, mark = nil, added
		} else if !is {
			after, mark = nil, "-"
		}
		if !slices.Equal(before, after) {
			w.marked(mark, strings.TrimSpace(name))
			w.text("  ", before, after, added)
			return
		}
	}
	before, after := literal(c.Before), literal(c.After)
	if hide {
		w.hid, before, after = true, hidden, hidden
	}
	if was {
		w.marked("-", name+w.excerpt(before, after))
	}
	if is {
		w.marked(added, name+w.excerpt(after, before))
	}
}

// literal is a field's value as in JSON, but strings are quoted as in Go: that escapes all that
// would not show.
func literal(value any) string {
	switch value := value.(type) {
	case decode.Absent:
		return ""
	case string:
		return strconv.Quote(value)
	}
	text, _ := json.Marshal(value) // it has come from JSON
	return string(text)
}

// text writes what differs between two texts, line by line.
func (w *valueWriter) text(indent string, before, after []string, added string) {
	side := func(mark string, lines, others []string) {
		for i, line := range lines {
			other := ""
			if i < len(others) {
				other = others[i]
			}
			w.marked(mark, indent+w.excerpt(line, other))
		}
	}
	first := true
	for len(before)+len(after) > 0 && !w.filled() {
		from, toBefore, toAfter := 0, len(before), len(after)
		if w.cuts() && max(toBefore, toAfter) > windowLines {
			from, toBefore, toAfter = nextWindow(before, after)
		}
		a := before[from:toBefore]
		b := after[from:toAfter]
		for _, group := range difflib.NewMatcher(a, b).GetGroupedOpCodes(contextLines) {
			if !first {
				w.marked(" ", indent+"...")
			}
			first = false
			for _, op := range group {
				gone, come := a[op.I1:op.I2], b[op.J1:op.J2]
				if op.Tag == 'e' {
					side(" ", gone, nil)
					continue
				}
				side("-", gone, come)
				side(added, come, gone)
			}
		}
		before = before[toBefore:]
		after = after[toAfter:]
	}
}

// linesOf are the lines of a value.
func (w *valueWriter) linesOf(v version) []string {
	switch {
	case v.KeyValue == nil:
		return nil
	case w.Hex:
		return []string{w.bytes(v.Value)}
	}
	return textLines(string(v.Value))
}

// textLines splits a text. What would not show as it is becomes one line, quoted as in Go.
func textLines(text string) []string {
	if !showsIn(text, "\n\t") {
		return []string{strconv.Quote(text)}
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

// marked writes a line of a change, unless that has had too many.
func (w *valueWriter) marked(mark, line string) {
	if w.filled() {
		return
	}
	if w.written++; w.filled() {
		w.cut, mark, line = true, " ", "... (more lines)"
	}
	w.line("   ", mark, line)
}

func (w *valueWriter) filled() bool { return w.cuts() && w.written > linesMax }

func (v View) cuts() bool { return v.Decode && !v.Full }

// excerpt is View.shorten, and notes if it has cut.
func (w *valueWriter) excerpt(line, other string) string {
	short := w.shorten(line, other)
	w.cut = w.cut || short != line
	return short
}

// shorten cuts a long line down to the place at which it begins to differ from another one.
func (v View) shorten(line, other string) string {
	if !v.cuts() || len(line) <= lineBytesMax {
		return line
	}
	same := 0
	for same < min(len(line), len(other)) && line[same] == other[same] {
		same++
	}
	from := runeStart(line, max(0, same-contextBytes))
	to := runeStart(line, min(len(line), from+lineBytesMax))
	short := line[from:to]
	if from > 0 {
		short = "..." + short
	}
	if to < len(line) {
		short += fmt.Sprintf("... (%d more characters)", utf8.RuneCountInString(line[to:]))
	}
	return short
}

// runeStart is where the character begins that the byte at i belongs to.
func runeStart(text string, i int) int {
	for i > 0 && i < len(text) && !utf8.RuneStart(text[i]) {
		i--
	}
	return i
}

// cell is a value in a table.
func (v View) cell(key []byte, kv *mvccpb.KeyValue) string {
	text, decoded := kv.GetValue(), v.read(key, kv).decoded
	switch {
	case decoded.Secret && !v.Secrets:
		return cmp.Or(decoded.Note, hidden)
	case !decoded.Secret && decoded.Note != "":
		return decoded.Note
	case decoded.Kubernetes:
		text, _ = json.Marshal(decoded.Tree) // it has come from JSON
	}
	return v.shorten(Plain(string(text)), "")
}
