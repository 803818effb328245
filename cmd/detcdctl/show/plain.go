package show

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Whoever may write a key, or give a user its name, decides what stands on the terminal of somebody
// else. So the answers that etcd's tool does not have show such texts by Plain. What etcd's tool
// prints as it is stays so: scripts read it.

// Plain is a text for a person: as it is, or quoted as in Go where some of it would not show. Then
// it can't end a line, write over one, or begin another.
func Plain(text string) string {
	if isPrintable(text, "") {
		return text
	}
	return strconv.Quote(text)
}

// Harmless is a text of several lines, such as an error, in which nothing can move the cursor or
// change the terminal.
func Harmless(text string) string {
	if isPrintable(text, "\n\t") {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		_, size := utf8.DecodeRuneInString(text)
		if char := text[:size]; isPrintable(char, "\n\t") {
			b.WriteString(char)
		} else {
			quoted := strconv.Quote(char)
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		text = text[size:]
	}
	return b.String()
}

// isPrintable says whether a text has only what can be seen, spaces, and these others.
func isPrintable(text, allowed string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) && !strings.ContainsRune(allowed, c) })
}

// plain is Plain, or with --hex what that shows.
func (w *simpleWriter) plain(b []byte) string {
	if w.Hex {
		return w.bytes(b)
	}
	return Plain(string(b))
}
