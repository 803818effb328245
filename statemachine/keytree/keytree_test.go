package keytree

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// owner gives numbers to keys, which it never forgets.
type owner struct{ keys [][]byte }

func (o *owner) number(key []byte) uint32 {
	o.keys = append(o.keys, bytes.Clone(key))
	return uint32(len(o.keys) - 1)
}

func (o *owner) keyOf(number uint32) []byte { return o.keys[number] }

// all are the keys of a tree in its order, also by ranks and several at a time.
func (o *owner) all(t rapid.TB, tree *Tree, from []byte) (keys [][]byte) {
	t.Helper()
	it := tree.From(from)
	for n, ok := it.Next(); ok; n, ok = it.Next() {
		key := o.keyOf(n)
		if rank := tree.Rank(key) - tree.Rank(from); rank != len(keys) {
			t.Fatalf("%q has rank %d, and is at place %d", key, rank, len(keys))
		}
		keys = append(keys, key)
	}
	it = tree.From(from)
	at, some := 0, make([]uint32, 1+len(keys)%20)
	for n := it.NextBatch(some); n > 0; n = it.NextBatch(some) {
		for _, number := range some[:n] {
			if at == len(keys) || !bytes.Equal(o.keyOf(number), keys[at]) {
				t.Fatalf("several at a time, place %d has %q", at, o.keyOf(number))
			}
			at++
		}
	}
	if at < len(keys) {
		t.Fatalf("several at a time, there are %d of %d keys", at, len(keys))
	}
	return keys
}

// naive is the same set as a sorted slice.
type naive [][]byte

func (s naive) find(key []byte) (int, bool) { return slices.BinarySearchFunc(s, key, bytes.Compare) }

func same(a, b [][]byte) bool { return slices.EqualFunc(a, b, bytes.Equal) }

func TestTree_AppendMakesWhatInsertMakes(t *testing.T) {
	o := &owner{}
	appended, inserted := New(o.keyOf), New(o.keyOf)
	var frozen *Tree
	for i := range 50_000 {
		key := fmt.Appendf(nil, "/registry/pods/%06d", 7*i)
		number := o.number(key)
		appended.Append(key, number)
		inserted.Insert(key, number)
		if i == 30_000 {
			frozen = appended.Freeze()
			inserted.Freeze()
		}
	}
	if !reflect.DeepEqual(appended.root, inserted.root) || appended.size != inserted.size {
		t.Error("the trees differ")
	}
	if !same(o.all(t, frozen, nil), o.keys[:30_001]) {
		t.Error("the frozen copy has changed")
	}
}

// Whatever is inserted and deleted, the tree is what a sorted slice is, and a frozen copy stays as it was.
func TestTree_IsASortedSlice(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	rapid.Check(t, func(t *rapid.T) {
		o := &owner{}
		tree, want := New(o.keyOf), naive{}
		var frozen *Tree
		var was naive
		key := rapid.Custom(func(t *rapid.T) []byte {
			if rapid.Bool().Draw(t, "short") {
				return rapid.SliceOfN(rapid.ByteRange(0, 3), 0, 4).Draw(t, "key")
			}
			return fmt.Appendf(nil, "/registry/pods/%d", rapid.IntRange(0, 3000).Draw(t, "n"))
		})
		insert := func(k []byte) {
			at, there := want.find(k)
			if number, ok := tree.Get(k); ok != there || ok && !bytes.Equal(o.keyOf(number), k) {
				t.Fatalf("%q is there: %v, want %v", k, ok, there)
			}
			if !there {
				enter := tree.Insert
				if at == len(want) {
					enter = tree.Append
				}
				enter(k, o.number(k))
				want = slices.Insert(want, at, k)
			}
		}
		remove := func(k []byte) {
			at, there := want.find(k)
			if number, ok := tree.Delete(k); ok != there || ok && !bytes.Equal(o.keyOf(number), k) {
				t.Fatalf("deleted %q: %v, want %v", k, ok, there)
			}
			if there {
				want = slices.Delete(slices.Clone(want), at, at+1)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"insert": func(t *rapid.T) { insert(key.Draw(t, "key")) },
			"remove": func(t *rapid.T) { remove(key.Draw(t, "key")) },
			"insert many": func(t *rapid.T) {
				first, step := rapid.IntRange(0, 3000).Draw(t, "first"), rapid.SampledFrom([]int{1, -1, 7}).Draw(t, "step")
				for i := range rapid.IntRange(1, 400).Draw(t, "count") {
					insert(fmt.Appendf(nil, "/registry/pods/%05d", 3000+first+i*step))
				}
			},
			"remove many": func(t *rapid.T) {
				from := rapid.IntRange(0, len(want)).Draw(t, "from")
				for _, k := range slices.Clone(want[from:min(len(want), from+rapid.IntRange(0, 400).Draw(t, "count"))]) {
					remove(k)
				}
			},
			"insert a run": func(t *rapid.T) {
				first := rapid.IntRange(0, 6000).Draw(t, "first")
				var ids []uint32
				for i := range rapid.IntRange(1, 600).Draw(t, "count") {
					k := fmt.Appendf(nil, "/registry/pods/%05d", first+i)
					if at, there := want.find(k); !there {
						ids = append(ids, o.number(k))
						want = slices.Insert(want, at, k)
					}
				}
				tree.InsertRun(ids)
			},
			"remove runs": func(t *rapid.T) {
				from := fmt.Appendf(nil, "/registry/pods/%05d", rapid.IntRange(0, 6000).Draw(t, "n"))
				at, _ := want.find(from)
				ids := make([]uint32, rapid.IntRange(1, maxLeafSlots).Draw(t, "length"))
				for n := rapid.IntRange(1, 40).Draw(t, "runs"); n > 0 && at < len(want); n-- {
					it := tree.From(from)
					run := ids[:it.NextBatch(ids)]
					tree.DeleteRun(run)
					want = slices.Delete(want, at, at+len(run))
				}
			},
			"freeze": func(*rapid.T) { frozen, was = tree.Freeze(), slices.Clone(want) },
			"": func(t *rapid.T) {
				from := key.Draw(t, "from")
				at, _ := want.find(from)
				if tree.Len() != len(want) || !same(o.all(t, tree, from), want[at:]) {
					t.Fatalf("from %q the tree is another", from)
				}
				if frozen != nil && (frozen.Len() != len(was) || !same(o.all(t, frozen, nil), was)) {
					t.Fatal("a frozen copy has changed")
				}
			},
		})
	})
}

// Keys that come in order leave no node half empty.
func TestTree_InOrderFillsItsLeaves(t *testing.T) {
	o := &owner{}
	tree := New(o.keyOf)
	for i := range 10_000 {
		key := fmt.Appendf(nil, "%08d", i)
		tree.Insert(key, o.number(key))
	}
	leaves := 0
	var visit func(n *node)
	visit = func(n *node) {
		if n.children == nil {
			leaves++
		}
		for _, c := range n.children {
			visit(c.node)
		}
	}
	visit(tree.root)
	if most := 10_000/(maxLeafSlots-1) + 1; leaves > most {
		t.Errorf("%d leaves, want %d", leaves, most)
	}
}
