package request

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// spaces separate the words of a line.
const spaces = " \t\n\f\r"

// Words splits a line of txn or watch, read from standard input, into arguments. The syntax is
// etcdctl's, not a shell's: a word is "double quoted" with Go's escapes, 'single quoted' verbatim,
// or anything up to a space. A quote inside a word is an ordinary character.
func Words(line string) (words []string, err error) {
	for {
		line = strings.TrimLeft(line, spaces)
		if line == "" {
			return words, nil
		}
		word, rest, err := cutWord(line)
		if err != nil {
			return nil, err
		}
		if rest != "" && !strings.Contains(spaces, rest[:1]) {
			return nil, fail(InvalidInput, `text follows the closing quote of %q: write an inner `+
				`quote as \", or use single quotes`, word)
		}
		words = append(words, word)
		line = rest
	}
}

// cutWord splits off the word that text starts with.
func cutWord(text string) (word, rest string, err error) {
	switch text[0] {
	case '\'':
		word, rest, closed := strings.Cut(text[1:], "'")
		if !closed {
			return "", "", errQuoting
		}
		return word, rest, nil
	case '"':
		quoted, err := strconv.QuotedPrefix(text)
		if err != nil {
			return "", "", errQuoting
		}
		if !utf8.ValidString(quoted) {
			return "", "", errEncoding
		}
		word, err = strconv.Unquote(quoted)
		return word, text[len(quoted):], err
	}
	if end := strings.IndexAny(text, spaces); end >= 0 {
		return text[:end], text[end:], nil
	}
	return text, "", nil
}

var (
	// The first line is etcdctl's, for scripts.
	errQuoting = fail(InvalidInput, "invalid syntax\nClose each quote on its line, and use only "+
		"Go's escapes within double quotes.")
	// Unquoting would replace such bytes by U+FFFD.
	errEncoding = fail(InvalidInput, `quoted text is not UTF-8: write other bytes as \xNN`)
)
