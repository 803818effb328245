package auth_test

import (
	"slices"
	"testing"

	"github.com/detcd/detcd/statemachine/auth"
)

func TestRangeOf(t *testing.T) {
	for _, c := range []struct {
		key, end string
		want     auth.Range
	}{
		{"a", "", auth.Range{Start: "a", End: "a\x00"}},
		{"a", "\x00", auth.Range{Start: "a"}},
		{"a", "b", auth.Range{Start: "a", End: "b"}},
		{"\x00", "\x00", auth.Range{Start: "\x00"}},
		{"a", "\x00\x00", auth.Range{Start: "a", End: "\x00\x00"}},
	} {
		if got := auth.RangeOf(c.key, c.end); got != c.want {
			t.Errorf("%q to %q is %q; want %q", c.key, c.end, got, c.want)
		}
	}
}

// Joined ranges hold the keys that the ranges have, and no two of them touch.
func TestJoin(t *testing.T) {
	joined := auth.Join([]auth.Range{{Start: "m", End: "p"}, {Start: "c"}, {Start: "x", End: "z"}, {Start: "a", End: "b"}, {Start: "b", End: "b"}, {Start: "a5", End: "b"}, {Start: "b", End: "bb"}})
	if want := (auth.Ranges{{Start: "a", End: "bb"}, {Start: "c"}}); !slices.Equal(joined, want) {
		t.Fatalf("joined: %q; want %q", joined, want)
	}
	for _, c := range []struct {
		key, end string
		holds    bool
	}{{"", "", false}, {"a", "bb", true}, {"ba", "bb", true}, {"bb", "", false}, {"c", "", true}, {"z", "", true}} {
		if end, holds := auth.EndOf(joined, c.key); end != c.end || holds != c.holds {
			t.Errorf("%q is held up to %q: %v; want %q: %v", c.key, end, holds, c.end, c.holds)
		}
	}
}
