package statemachine

import (
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/table"
)

// Keys and ends of up to two letters of a small alphabet: all that can lie beside, touch, or
// overlap does so soon.
const letters = "\x00ab"

func word(b byte) string {
	switch n := int(b) % 13; {
	case n == 0:
		return ""
	case n < 4:
		return letters[n-1 : n]
	default:
		return string([]byte{letters[(n-4)/3], letters[(n-4)%3]})
	}
}

// FuzzAccess_Cover holds what several roles grant together to a model that asks each range for each
// key.
func FuzzAccess_Cover(f *testing.F) {
	f.Add([]byte{5, 6, 6, 7, 5, 7})
	f.Add([]byte{4, 1, 9, 9, 4, 9, 1, 1})
	for seed := range uint64(2000) {
		data := make([]byte, 8+2*(seed%5))
		for i := range data {
			data[i] = byte(rand.New(rand.NewPCG(seed, uint64(i))).Uint32())
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var granted []auth.Range
		permissions := make([][]permission, 3)
		for len(data) > 3 {
			p := permission{kind: authpb.READWRITE, key: word(data[0]), end: word(data[1])}
			to := &permissions[int(data[0]/13+data[1]/13)%len(permissions)]
			granted, *to, data = append(granted, auth.RangeOf(p.key, p.end)), append(*to, p), data[2:]
		}
		if len(data) < 2 {
			return
		}
		key, end := word(data[0]), word(data[1])
		asked := auth.RangeOf(key, end)
		// All keys of up to four letters: between two of the words above there is one of these.
		keys := []string{""}
		for from := 0; len(keys[len(keys)-1]) < 4; from++ {
			for i := range letters {
				keys = append(keys, keys[from]+letters[i:i+1])
			}
		}
		holds := func(r auth.Range, key string) bool { return key >= r.Start && (r.End == "" || key < r.End) }
		want, empty := true, true
		for _, key := range append(keys, "b\xff", "c") { // and beyond the alphabet
			if holds(asked, key) {
				empty = false
				want = want && slices.ContainsFunc(granted, func(r auth.Range) bool { return holds(r, key) })
			}
		}
		if empty {
			want = slices.ContainsFunc(granted, func(r auth.Range) bool { return holds(r, asked.Start) })
		}
		tables := newTables(new(table.Totals))
		names := []string{"0", "1", "2", "gone"}
		for i, list := range permissions {
			tables.roles.Put(newRole(names[i], list))
		}
		// With the further names, the grants are merged.
		for _, roles := range [][]string{names, append(names, "lost", "missing")} {
			tables.users.Put(user{name: "u", roles: roles})
			who := Access{tables: &tables, merged: new(grantCache), user: "u", roles: roles}
			if got := who.Read([]byte(key), []byte(end)) == nil; got != want {
				t.Errorf("%+v cover %q: %v; want %v", permissions, asked, got, want)
			}
		}
	})
}
