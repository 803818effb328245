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

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/internal/decode"
)

// View controls how Blame, History and Restore show values in the simple and table formats. The
// zero View shows the bytes of all values but secrets, for scripts.
type View struct {
	Decode  bool // show objects by field, and truncate large values
	Secrets bool // reveal secrets
	Full    bool // with Decode: do not truncate or omit fields
}

const (
	maxChangeLines = 60 // per change of a key
	maxLineBytes   = 200
	contextBytes   = 40 // before the first difference in a long line
)

// hiddenText replaces a secret.
const hiddenText = "(hidden)"

// valueWriter writes the values and diffs of one response.
type valueWriter struct {
	*simpleWriter
	View
	linesWritten        int  // in the current change
	redacted, truncated bool // anywhere in the response
}

// writeFooter names the flags that reveal omitted output.
func (w *valueWriter) writeFooter() {
	if w.redacted {
		w.line("Secrets are hidden: --show-secrets shows them.")
	}
	if w.truncated {
		w.line("Output is truncated: --full shows the rest.")
	}
}

// decodedValue is a value with its decoded form. KeyValue is nil if the key is absent.
type decodedValue struct {
	*mvccpb.KeyValue
	decoded decode.Value
}

func (v View) decodeValue(key []byte, kv *mvccpb.KeyValue) decodedValue {
	if kv == nil || v.Secrets && !v.Decode {
		return decodedValue{KeyValue: kv}
	}
	decoded := decode.Read(key, kv.Value)
	if !v.Decode {
		decoded = decode.Value{Secret: decoded.Secret}
	}
	return decodedValue{kv, decoded}
}

// tree returns the fields to compare, or nil if the value has none.
func (v decodedValue) tree() any {
	if v.KeyValue == nil {
		return decode.Absent{}
	}
	return v.decoded.Tree
}

// isKubernetes reports whether Kubernetes stored the value. Its raw bytes are then of little use.
func (v decodedValue) isKubernetes() bool { return v.decoded.Kubernetes || v.decoded.Note != "" }

// writeChange writes the diff of two values. addedMark marks the added lines.
func (w *valueWriter) writeChange(before, after decodedValue, addedMark string) {
	w.linesWritten = 0
	bothExist := before.KeyValue != nil && after.KeyValue != nil
	if bothExist && bytes.Equal(before.Value, after.Value) {
		return
	}
	w.writeDiff(before, after, addedMark, !w.Secrets && (before.decoded.Secret || after.decoded.Secret))
}

func (w *valueWriter) writeDiff(before, after decodedValue, addedMark string, hide bool) {
	byField := func(v decodedValue) bool { // non-Kubernetes secrets hide their field names too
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
		// The user wants to see the secret, but only its bytes can be shown.
		if present.decoded.Secret && !hide {
			w.writeTextDiff("", w.linesOf(before), w.linesOf(after), addedMark)
		}
		w.redacted = w.redacted || hide
	default:
		w.redacted = true
		w.writeLine(mark, hiddenText)
	}
}

// writeFieldDiffs writes the changed fields, with one line for each side.
func (w *valueWriter) writeFieldDiffs(before, after any, addedMark string, hide, kubernetes bool) {
	for c := range decode.Changes(before, after) {
		managed := len(c.Path) > 1 && c.Path[0] == ".metadata" && c.Path[1] == ".managedFields"
		if kubernetes && managed && !w.Full { // long, and rarely useful
			w.truncated = true
			continue
		}
		w.writeFieldDiff(c, addedMark, hide && !decode.Public(c.Path))
		if w.limitReached() {
			return
		}
	}
	if w.linesWritten == 0 {
		w.writeLine(" ", "(no displayed field differs)")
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
		w.redacted = true
		before = hiddenText
		after = hiddenText
	}
	if existed {
		w.writeLine("-", name+w.excerpt(before, after))
	}
	if exists {
		w.writeLine(addedMark, name+w.excerpt(after, before))
	}
}

// formatLiteral formats a value as JSON, but quotes strings as in Go, which escapes all unprintable
// characters.
func formatLiteral(value any) string {
	switch value := value.(type) {
	case decode.Absent:
		return ""
	case string:
		return strconv.Quote(value)
	}
	text, _ := json.Marshal(value) // it was decoded from JSON
	return string(text)
}

// writeTextDiff writes a line diff of two texts.
func (w *valueWriter) writeTextDiff(indent string, before, after []string, addedMark string) {
	writeSide := func(mark string, lines, others []string) {
		for i, line := range lines {
			if w.limitReached() {
				return
			}
			other := ""
			if i < len(others) {
				other = others[i]
			}
			w.writeLine(mark, indent+w.excerpt(line, other))
		}
	}
	for i, hunk := range diffHunks(before, after) {
		if i > 0 {
			w.writeLine(" ", indent+"...")
		}
		for len(hunk) > 0 && !w.limitReached() {
			var same, removed, inserted []string
			same, hunk = cutMarked(hunk, " ")
			removed, hunk = cutMarked(hunk, "-")
			inserted, hunk = cutMarked(hunk, "+")
			writeSide(" ", same, nil)
			writeSide("-", removed, inserted)
			writeSide(addedMark, inserted, removed)
		}
	}
}

// linesOf returns the lines of a value.
func (w *valueWriter) linesOf(v decodedValue) []string {
	switch {
	case v.KeyValue == nil:
		return nil
	case w.Hex:
		return []string{w.bytes(v.Value)}
	}
	return splitLines(string(v.Value))
}

// splitLines splits text. Unprintable text becomes one line, quoted as in Go.
func splitLines(text string) []string {
	if !isPrintable(text, "\n\t") {
		return []string{strconv.Quote(text)}
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

// writeLine writes a diff line, unless the change has reached maxChangeLines.
func (w *valueWriter) writeLine(mark, line string) {
	if w.limitReached() {
		return
	}
	w.linesWritten++
	if w.limitReached() {
		w.truncated = true
		mark = " "
		line = "... (more lines)"
	}
	w.line("   ", mark, line)
}

func (w *valueWriter) limitReached() bool { return w.truncates() && w.linesWritten > maxChangeLines }

func (v View) truncates() bool { return v.Decode && !v.Full }

// excerpt calls truncateLine, and records any truncation.
func (w *valueWriter) excerpt(line, other string) string {
	short := w.truncateLine(line, other)
	w.truncated = w.truncated || short != line
	return short
}

// truncateLine shortens a long line to the part around its first difference from other.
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

// runeStart returns the start of the rune that contains byte i.
func runeStart(text string, i int) int {
	for i > 0 && i < len(text) && !utf8.RuneStart(text[i]) {
		i--
	}
	return i
}

// cell formats a value for a table.
func (v View) cell(key []byte, kv *mvccpb.KeyValue) string {
	text, decoded := kv.GetValue(), v.decodeValue(key, kv).decoded
	switch {
	case decoded.Secret && !v.Secrets:
		return cmp.Or(decoded.Note, hiddenText)
	case !decoded.Secret && decoded.Note != "":
		return decoded.Note
	case decoded.Kubernetes:
		text, _ = json.Marshal(decoded.Tree) // it was decoded from JSON
	}
	return v.truncateLine(Plain(string(text)), "")
}
