package shellword

import (
	"slices"
	"testing"

	"mvdan.cc/sh/v3/shell"
)

func TestJoin_IsReadBackByAShell(t *testing.T) {
	words := []string{"plain", "", "a b", "it's $(x) `y`", "$HOME", "~", "{a,b}", "a\n\x1b", "#",
		"--a=b c=", "a=~"}
	line := Join(append(words, "a\x00b")...)
	got, err := shell.Fields(line, func(string) string { return "expanded" })
	if want := append(words, ""); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s is read as %q, %v; want %q", line, got, err, want)
	}
}
