// Package shellword quotes names and paths for the commands that messages advise. Operators paste
// those into a shell, which must not expand or run any part of a name.
//
// Concurrency: it has no state.
package shellword

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Quote returns text as one argument for bash. Printable text is also valid for any POSIX shell. No
// argument can hold a NUL byte, so such text becomes the empty one.
func Quote(text string) string {
	var quoted strings.Builder
	for {
		// An argument's = needs no quotes, and --flag=value is easier to read without them. The
		// library quotes for scripts, so it leaves a ! to an interactive shell's history expansion.
		end := strings.IndexAny(text, "=!")
		if end < 0 {
			end = len(text)
		}
		part, err := syntax.Quote(text[:end], syntax.LangBash)
		if err != nil {
			return "''"
		}
		quoted.WriteString(part)
		if end == len(text) {
			return quoted.String()
		}
		if text[end] == '!' {
			quoted.WriteByte('\\')
		}
		quoted.WriteByte(text[end])
		text = text[end+1:]
	}
}

// Join quotes each word, and separates them with spaces.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}
