package password

import (
	"crypto/rand"
	"io"
	"strings"
	"testing"
)

func TestRead_WholeTrimmedLine(t *testing.T) {
	for input, want := range map[string]string{
		"secret":                 "secret",
		"a long  pass phrase\n":  "a long  pass phrase",
		"\ufeff secret \t\r\n\n": "secret",
		"":                       "",
		" \r\n":                  "",
	} {
		if got, err := Read(strings.NewReader(input)); got != want || err != nil {
			t.Errorf("Read(%q) = %q, %v; want %q", input, got, err, want)
		}
	}
}

func TestRead_RefusesLeftovers(t *testing.T) {
	for name, input := range map[string]io.Reader{
		"second line":      strings.NewReader("secret\nsecret\n"),
		"empty first line": strings.NewReader("\nsecret\n"),
		"too long":         strings.NewReader("secret" + strings.Repeat(" ", maxBytes)),
		"endless":          rand.Reader,
	} {
		if got, err := Read(input); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
