package inspect

import (
	"slices"
	"testing"

	"github.com/detcd/detcd/statemachine/store"
)

func TestFind_LocksAreNamedAfterTheirOwnLease(t *testing.T) {
	g := newKeyspace()
	for key, lease := range map[string]int64{
		"lock/1f": 0x1f, "lock/nested/2": 2, "negative/-a": -10, "deleted/1f": 0x1f,
		"unleased/0": 0, "foreign/1f": 2, "padded/01f": 0x1f, "1f": 0x1f, "inner/1f/x": 0x1f,
	} {
		g.Put(&store.KeyValue{Key: []byte(key), Lease: lease, Mod: g.Revision() + 1})
		g.Commit()
	}
	g.delete("deleted/1f")
	var got []string
	for _, m := range Find(g.view(), allKeys, &FindQuery{Locks: true, Limit: 100}, nil).Keys {
		got = append(got, string(m.Key))
	}
	if want := []string{"lock/1f", "lock/nested/2", "negative/-a"}; !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}
