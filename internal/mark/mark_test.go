package mark

import (
	"slices"
	"testing"
)

var (
	markOne   = New("the first of this test")
	markOther = Rare("the second of this test")
)

func TestEnd_NamesWhatWasHitSinceBegin(t *testing.T) {
	markOne.Hit() // nobody counts yet
	Begin()
	if got := End(); len(got) != 0 {
		t.Fatalf("hit before Begin, and noted all the same: %q", got)
	}
	Begin()
	markOther.Hit()
	markOther.Hit()
	markOne.HitIf(false)
	if got := End(); !slices.Equal(got, []string{markOther.Name}) {
		t.Fatalf("got %q", got)
	}
	Begin()
	markOne.HitIf(true)
	if got := End(); !slices.Equal(got, []string{markOne.Name}) {
		t.Fatalf("after a second Begin: got %q", got)
	}
}

func TestWhere_IsTheDeclaration(t *testing.T) {
	for i, m := range []*Mark{markOne, markOther} {
		if file, line := m.Where(); file != "internal/mark/mark_test.go" || line != 9+i {
			t.Errorf("%q is declared at %s:%d", m.Name, file, line)
		}
	}
}
