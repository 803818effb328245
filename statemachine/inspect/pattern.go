package inspect

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// Pattern matches keys by a substring or a glob.
type Pattern struct {
	text []byte
	// glob is set if text must match the whole key, where * matches any string and ? any character.
	// Otherwise text is a substring.
	glob       bool
	ignoreCase bool
}

// NewPattern compiles a pattern. It is a glob if text contains * or ?.
func NewPattern(text string, ignoreCase bool) Pattern {
	if ignoreCase {
		text = strings.ToLower(text)
	}
	glob := strings.ContainsAny(text, "*?")
	return Pattern{text: []byte(text), glob: glob, ignoreCase: ignoreCase}
}

// Fits reports whether a key matches the pattern.
func (p *Pattern) Fits(key []byte) bool {
	matched, _ := p.match(key, nil)
	return matched
}

// match is like Fits. It uses buf as scratch space, and returns it for the next call.
func (p *Pattern) match(key, buf []byte) (matched bool, _ []byte) {
	if p.ignoreCase {
		buf = appendLower(buf[:0], key)
		key = buf
	}
	if p.glob {
		return matchGlob(p.text, key), buf
	}
	return bytes.Contains(key, p.text), buf
}

// cost returns an upper bound of the bytes that match compares for a key.
func (p *Pattern) cost(key []byte) int64 {
	if p.glob {
		return int64(len(key)) * int64(len(p.text))
	}
	return int64(len(key))
}

// appendLower appends key in lower case. If key is not valid UTF-8, only ASCII letters change.
func appendLower(b, key []byte) []byte {
	start := len(b)
	ascii := true
	for _, c := range key {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		ascii = ascii && c < utf8.RuneSelf
		b = append(b, c)
	}
	if !ascii && utf8.Valid(key) {
		return append(b[:start], bytes.ToLower(key)...)
	}
	return b
}

// matchGlob backtracks only to the last *, so it takes O(len(pattern) * len(key)) for any pattern.
func matchGlob(pattern, key []byte) bool {
	var p, k int
	star := -1  // the index of the last * in pattern
	resume := 0 // the index in key at which the pattern after that * is being tried
	for k < len(key) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star = p
			resume = k
			p++
		case p < len(pattern) && pattern[p] == '?':
			_, size := utf8.DecodeRune(key[k:])
			p++
			k += size
		case p < len(pattern) && pattern[p] == key[k]:
			p++
			k++
		case star >= 0:
			_, size := utf8.DecodeRune(key[resume:])
			resume += size
			p = star + 1
			k = resume
		default:
			return false
		}
	}
	return len(bytes.Trim(pattern[p:], "*")) == 0
}
