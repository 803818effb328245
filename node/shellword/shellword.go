// Package shellword quotes names and paths for the commands that messages advise. Operators paste
// those into a shell, which must not expand or run any part of a name.
//
// Concurrency: it has no state.
//
// This package is not meant for use outside detcd.
package shellword

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Quote returns text as one argument for bash. Printable text is also valid for any POSIX shell. No
// argument can hold a NUL byte, so such text becomes the empty one.
func Quote(text string) string {
	// An argument's = needs no quotes, and --flag=value is easier to read without them.
	parts := strings.Split(text, "=")
	for i, part := range parts {
		quoted, err := syntax.Quote(part, syntax.LangBash)
		if err != nil {
			return "''"
		}
		parts[i] = quoted
	}
	return strings.Join(parts, "=")
}

// Join quotes each word, and separates them with spaces.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}
