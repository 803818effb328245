package show

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Keys, values and user names are untrusted input to an operator's terminal, so detcd's own
// commands escape them with Plain. Output that etcdctl prints verbatim stays so for scripts, and
// is escaped only with Options.Escape.

// Plain escapes one line for display. It quotes text as in Go if it has unprintable characters, so
// text cannot end, overwrite or start a line.
func Plain(text string) string {
	if isPrintable(text, "") {
		return text
	}
	return strconv.Quote(text)
}

// EscapeLines escapes multi-line text, such as an error, so that it cannot move the cursor or
// control the terminal.
func EscapeLines(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, isUnsafe) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		c, size := utf8.DecodeRuneInString(text)
		if char := text[:size]; utf8.ValidString(char) && !isUnsafe(c) {
			b.WriteString(char)
		} else {
			quoted := strconv.Quote(char)
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		text = text[size:]
	}
	return b.String()
}

// isUnsafe reports whether a character can control a terminal, or reorder or hide text. Scripts
// such as Persian need the zero-width joiners.
func isUnsafe(c rune) bool {
	return !unicode.IsGraphic(c) && !strings.ContainsRune("\n\t\u200c\u200d", c)
}

// isPrintable reports whether text has only printable characters, spaces and those in allowed.
func isPrintable(text, allowed string) bool {
	for len(text) > 0 && ' ' <= text[0] && text[0] <= '~' { // ASCII needs no table
		text = text[1:]
	}
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) && !strings.ContainsRune(allowed, c) })
}

// plain is Plain, or hexadecimal with --hex.
func (w *simpleWriter) plain(b []byte) string {
	if w.Hex {
		return w.bytes(b)
	}
	return Plain(string(b))
}
