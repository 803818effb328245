package shellword

import (
	"slices"
	"testing"

	"mvdan.cc/sh/v3/shell"
)

func TestJoin_IsReadBackByAShell(t *testing.T) {
	words := []string{"plain", "", "a b", "it's $(x) `y`", "$HOME", "~", "{a,b}", "a\n\x1b", "#",
		"--a=b c=", "a=~", "!a!", "it's !!"}
	line := Join(append(words, "a\x00b")...)
	got, err := shell.Fields(line, func(string) string { return "expanded" })
	if want := append(words, ""); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s is read as %q, %v; want %q", line, got, err, want)
	}
}

// An interactive bash replaces !word by an earlier command, even within double quotes.
func TestQuote_EscapesHistoryExpansion(t *testing.T) {
	for text, want := range map[string]string{"a!b": `a\!b`, "it's!b": `"it's"\!b`} {
		if got := Quote(text); got != want {
			t.Errorf("Quote(%q) = %s, want %s", text, got, want)
		}
	}
}
