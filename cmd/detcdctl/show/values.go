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
	contextLines   = 2   // are shown around a line that differs
	maxChangeLines = 60  // are shown of one change of a key
	maxLineBytes   = 200 // are shown of a line
	contextBytes   = 40  // are shown of a long line before the place at which it differs
)

// hiddenText stands in the place of a secret.
const hiddenText = "(hidden)"

// valueWriter writes the values of one answer, and what differs between them.
type valueWriter struct {
	*simpleWriter
	View
	linesWritten        int  // lines of the change at hand
	redacted, truncated bool // something was left out of the answer
}

// writeFooter says how to see what was left out.
func (w *valueWriter) writeFooter() {
	if w.redacted {
		w.line("Secrets are hidden: --show-secrets shows them.")
	}
	if w.truncated {
		w.line("Not all is shown: --full shows the rest.")
	}
}

// decodedValue is a value, and what it holds. Without a KeyValue there is no such key.
type decodedValue struct {
	*mvccpb.KeyValue
	decoded decode.Value
}

func (v View) decodeValue(key []byte, kv *mvccpb.KeyValue) decodedValue {
	if !v.Decode || kv == nil {
		return decodedValue{KeyValue: kv}
	}
	return decodedValue{kv, decode.Read(key, kv.Value)}
}

// tree is what is compared by field; nil: the value has no fields.
func (v decodedValue) tree() any {
	if v.KeyValue == nil {
		return decode.Absent{}
	}
	return v.decoded.Tree
}

// isKubernetes says that Kubernetes has stored the value. Its bytes tell a person little.
func (v decodedValue) isKubernetes() bool { return v.decoded.Kubernetes || v.decoded.Note != "" }

// writeChange writes what differs between two values. What only the second has gets the mark added.
func (w *valueWriter) writeChange(before, after decodedValue, addedMark string) {
	w.linesWritten = 0
	both := before.KeyValue != nil && after.KeyValue != nil
	if both && bytes.Equal(before.Value, after.Value) {
		return
	}
	w.writeDiff(before, after, addedMark, !w.Secrets && (before.decoded.Secret || after.decoded.Secret))
}

func (w *valueWriter) writeDiff(before, after decodedValue, addedMark string, hide bool) {
	byField := func(v decodedValue) bool { // of other secrets even the names of fields are hidden
		return v.tree() != nil && !w.Hex && (!hide || v.KeyValue == nil || v.decoded.Kubernetes)
	}
	present, mark := after, addedMark
	if after.KeyValue == nil {
		present, mark = before, "-"
	}
	switch {
	case byField(before) && byField(after):
		w.writeFieldDiffs(before.tree(), after.tree(), addedMark, hide, present.decoded.Kubernetes)
	case !hide && (w.Hex || !before.isKubernetes() && !after.isKubernetes()):
		w.writeTextDiff("", w.linesOf(before), w.linesOf(after), addedMark)
	case before.KeyValue != nil && after.KeyValue != nil:
		w.writeDiff(before, decodedValue{}, addedMark, hide)
		w.linesWritten = 0
		w.writeDiff(decodedValue{}, after, addedMark, hide)
	case present.decoded.Note != "":
		w.writeLine(mark, fmt.Sprintf("(%d bytes, %s)", len(present.Value), present.decoded.Note))
		if present.decoded.Secret && !hide { // asked for, and there is nothing better than its bytes
			w.writeTextDiff("", w.linesOf(before), w.linesOf(after), addedMark)
		}
		w.redacted = w.redacted || hide
	default:
		w.redacted = true
		w.writeLine(mark, hiddenText)
	}
}

// writeFieldDiffs writes the fields that differ, a line for each side.
func (w *valueWriter) writeFieldDiffs(before, after any, addedMark string, hide, kubernetes bool) {
	for c := range decode.Changes(before, after) {
		managed := len(c.Path) > 1 && c.Path[0] == ".metadata" && c.Path[1] == ".managedFields"
		if kubernetes && managed && !w.Full { // longer than all the rest, and hardly ever of use
			w.truncated = true
			continue
		}
		if w.writeFieldDiff(c, addedMark, hide && !decode.Public(c.Path)); w.limitReached() {
			return
		}
	}
	if w.linesWritten == 0 {
		w.writeLine(" ", "(none of the fields that are shown differs)")
	}
}

func (w *valueWriter) writeFieldDiff(c decode.Change, addedMark string, hide bool) {
	name := w.excerpt(c.Path.String(), "")
	if name != "" {
		name += ": "
	}
	existed, exists := c.Before != decode.Absent{}, c.After != decode.Absent{}
	textBefore, okBefore := c.Before.(string)
	textAfter, okAfter := c.After.(string)
	multiline := len(splitLines(textBefore)) > 1 || len(splitLines(textAfter)) > 1
	if multiline && !hide && okBefore == existed && okAfter == exists { // such as a file in a ConfigMap
		var before, after []string
		mark := "~"
		if before, after = splitLines(textBefore), splitLines(textAfter); !existed {
			before, mark = nil, addedMark
		} else if !exists {
			after, mark = nil, "-"
		}
		if !slices.Equal(before, after) {
			w.writeLine(mark, strings.TrimSpace(name))
			w.writeTextDiff("  ", before, after, addedMark)
			return
		}
	}
	before, after := formatLiteral(c.Before), formatLiteral(c.After)
	if hide {
		w.redacted, before, after = true, hiddenText, hiddenText
	}
	if existed {
		w.writeLine("-", name+w.excerpt(before, after))
	}
	if exists {
		w.writeLine(addedMark, name+w.excerpt(after, before))
	}
}

// formatLiteral is a field's value as in JSON, but strings are quoted as in Go: that escapes all that
// would not show.
func formatLiteral(value any) string {
	switch value := value.(type) {
	case decode.Absent:
		return ""
	case string:
		return strconv.Quote(value)
	}
	text, _ := json.Marshal(value) // it has come from JSON
	return string(text)
}

// writeTextDiff writes what differs between two texts, line by line.
func (w *valueWriter) writeTextDiff(indent string, before, after []string, addedMark string) {
	writeSide := func(mark string, lines, others []string) {
		for i, line := range lines {
			other := ""
			if i < len(others) {
				other = others[i]
			}
			w.writeLine(mark, indent+w.excerpt(line, other))
		}
	}
	first := true
	for len(before)+len(after) > 0 && !w.limitReached() {
		from, toBefore, toAfter := 0, len(before), len(after)
		if w.truncates() && max(toBefore, toAfter) > windowLines {
			from, toBefore, toAfter = nextWindow(before, after)
		}
		a := before[from:toBefore]
		b := after[from:toAfter]
		for _, group := range difflib.NewMatcher(a, b).GetGroupedOpCodes(contextLines) {
			if !first {
				w.writeLine(" ", indent+"...")
			}
			first = false
			for _, op := range group {
				removed, inserted := a[op.I1:op.I2], b[op.J1:op.J2]
				if op.Tag == 'e' {
					writeSide(" ", removed, nil)
					continue
				}
				writeSide("-", removed, inserted)
				writeSide(addedMark, inserted, removed)
			}
		}
		before = before[toBefore:]
		after = after[toAfter:]
	}
}

// linesOf are the lines of a value.
func (w *valueWriter) linesOf(v decodedValue) []string {
	switch {
	case v.KeyValue == nil:
		return nil
	case w.Hex:
		return []string{w.bytes(v.Value)}
	}
	return splitLines(string(v.Value))
}

// splitLines splits a text. What would not show as it is becomes one line, quoted as in Go.
func splitLines(text string) []string {
	if !isPrintable(text, "\n\t") {
		return []string{strconv.Quote(text)}
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

// writeLine writes a line of a change, unless that has had too many.
func (w *valueWriter) writeLine(mark, line string) {
	if w.limitReached() {
		return
	}
	if w.linesWritten++; w.limitReached() {
		w.truncated, mark, line = true, " ", "... (more lines)"
	}
	w.line("   ", mark, line)
}

func (w *valueWriter) limitReached() bool { return w.truncates() && w.linesWritten > maxChangeLines }

func (v View) truncates() bool { return v.Decode && !v.Full }

// excerpt is View.shorten, and notes if it has cut.
func (w *valueWriter) excerpt(line, other string) string {
	short := w.truncateLine(line, other)
	w.truncated = w.truncated || short != line
	return short
}

// truncateLine cuts a long line down to the place at which it begins to differ from another one.
func (v View) truncateLine(line, other string) string {
	if !v.truncates() || len(line) <= maxLineBytes {
		return line
	}
	same := 0
	for same < min(len(line), len(other)) && line[same] == other[same] {
		same++
	}
	from := runeStart(line, max(0, same-contextBytes))
	to := runeStart(line, min(len(line), from+maxLineBytes))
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
	text, decoded := kv.GetValue(), v.decodeValue(key, kv).decoded
	switch {
	case decoded.Secret && !v.Secrets:
		return cmp.Or(decoded.Note, hiddenText)
	case !decoded.Secret && decoded.Note != "":
		return decoded.Note
	case decoded.Kubernetes:
		text, _ = json.Marshal(decoded.Tree) // it has come from JSON
	}
	return v.truncateLine(Plain(string(text)), "")
}
