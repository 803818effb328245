package inspect

import (
	"bytes"
	"strings"
	"testing"
)

func TestPattern(t *testing.T) {
	for _, c := range []struct {
		pattern, key       string
		fits, whateverCase bool
	}{
		{"", "a", true, true},
		{"b/c", "/ab/cd", true, true},
		{"B/c", "/ab/cd", false, true},
		{"É", "/é", false, true},
		{"é", "/É", false, true},
		{"é", "/É\xff", false, false},
		{"A", "/a\xff", false, true},
		{"/a*", "/abc", true, true},
		{"a*", "/abc", false, false},
		{"*c", "/abc", true, true},
		{"*b*", "/abc", true, true},
		{"/a?c", "/abc", true, true},
		{"/a?c", "/aéc", true, true},
		{"/a??c", "/aéc", false, false},
		{"/a?c", "/ac", false, false},
		{"*??x*", "世xy", false, false},
		{"*?x*", "世xy", true, true},
		{"*a*b*c", "abcabd", false, false},
		{"*a*b*c", "abcabc", true, true},
		{"**", "a", true, true},
		{"?", "", false, false},
		{"*", "", true, true},
	} {
		for ignore, want := range map[bool]bool{false: c.fits, true: c.whateverCase} {
			p := NewPattern(c.pattern, ignore)
			if got, _ := p.match([]byte(c.key), nil); got != want {
				t.Errorf("%q fits %q: %t, ignoring case %t", c.key, c.pattern, got, ignore)
			}
		}
	}
	p := NewPattern(strings.Repeat("*a", 500)+"b", false)
	p.match(bytes.Repeat([]byte("a"), 100_000), nil) // in time
}
