package request

import (
	"fmt"
	"regexp"
)

// wordPattern matches one argument: "double quoted" with Go's escapes, 'single quoted' verbatim, or
// anything up to a space. A quote inside a word does not start a new one.
var wordPattern = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'[^']*'|[^'"\s]\S*[^'"\s]?`)

// Words splits a line of txn or watch, read from standard input, into arguments.
func Words(line string) ([]string, error) {
	words := wordPattern.FindAllString(line, -1)
	for i, w := range words {
		switch w[0] {
		case '\'':
			words[i] = w[1 : len(w)-1]
		case '"':
			if _, err := fmt.Sscanf(w, "%q", &words[i]); err != nil {
				return nil, &Error{InvalidInput, err}
			}
		}
	}
	return words, nil
}
