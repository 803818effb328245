package statemachine

import (
	"bytes"
	"fmt"
	"math/bits"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine/store"
)

// stepsMost is how many versions may be passed on the way to one that has so many newer ones.
func stepsMost(newer int) int { return 2*store.LinkEvery + 3*bits.Len(uint(newer/store.LinkEvery)) }

// An old revision of a key is found in a few steps, however many newer ones there are; also after a
// compaction, and in a machine that was made of a snapshot.
func TestStore_FindsAnOldRevisionInFewSteps(t *testing.T) {
	const versions = 50_000
	g := &grown{t: t, m: New()}
	for i := range versions {
		g.put("/k", fmt.Sprint(i))
	}
	look := func(what string, m *Machine) {
		t.Helper()
		newest := m.keys.Current([]byte("/k"))
		most := 0
		for rev := max(m.CompactRevision(), 2); rev <= m.Revision(); rev += 7 {
			v, passed := m.store.Seen(newest, rev)
			if v == nil || v.Main() != rev {
				t.Fatalf("%s: revision %d is not found", what, rev)
			}
			if newer := int(m.Revision() - rev); passed > stepsMost(newer) {
				t.Fatalf("%s: %d versions are passed for revision %d, which has %d newer ones; %d are allowed", what, passed, rev, newer, stepsMost(newer))
			}
			most = max(most, passed)
		}
		t.Logf("%s: %d versions are passed at most", what, most)
	}
	look("at first", g.m)
	for range 3 {
		g.compact(g.m.Revision() - versions/3)
		g.settle(1000)
		look("compacted", g.m)
		for i := range versions / 3 {
			g.put("/k", fmt.Sprint(i))
		}
		look("and written again", g.m)
	}
	again, err := Restore(bytes.NewReader(g.snapshot()))
	if err != nil {
		t.Fatal(err)
	}
	look("restored", again)
}

// Whatever is written, deleted and compacted, each revision that a view can read shows what it was:
// now, and for views that are held while the versions around theirs are removed, move and make room
// for others.
func TestStore_OldRevisionsAreAsTheModelSays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := &grown{t: t, m: New()}
		keys := []string{"/a", "/b", "/c"}
		states := []map[string]string{{}, {}} // by revision
		var held []*View
		look := func(v *View) {
			t.Helper()
			for rev := max(v.CompactRevision(), 1); rev <= v.Revision(); rev += 1 + int64(rapid.IntRange(0, 20).Draw(t, "revisions passed over")) {
				for _, key := range keys {
					r, err := v.Range(&pb.RangeRequest{Key: []byte(key), Revision: rev})
					if err != nil {
						t.Fatal(err)
					}
					got, exists := "", r.Len() > 0
					if exists {
						got = string(valueAt(r, 0))
					}
					if want, wanted := states[rev][key]; got != want || exists != wanted {
						t.Fatalf("%s at revision %d of %d, compacted %d, is %q (%v); want %q (%v)", key, rev, v.Revision(), v.CompactRevision(), got, exists, want, wanted)
					}
				}
			}
		}
		for range rapid.IntRange(1, 12).Draw(t, "rounds") {
			key := rapid.SampledFrom(keys).Draw(t, "key")
			for range rapid.IntRange(0, 5*store.LinkEvery).Draw(t, "writes") {
				if rapid.IntRange(0, 30).Draw(t, "else") == 0 {
					key = rapid.SampledFrom(keys).Draw(t, "key")
				}
				now := map[string]string{}
				for k, v := range states[len(states)-1] {
					now[k] = v
				}
				if _, exists := now[key]; exists && rapid.IntRange(0, 10).Draw(t, "deletion") == 0 {
					g.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}})
					delete(now, key)
				} else {
					now[key] = fmt.Sprintf("%0*d", rapid.SampledFrom([]int{5, 5, 5, 900}).Draw(t, "size"), len(states))
					g.put(key, now[key])
				}
				states = append(states, now)
			}
			view := g.m.Publish()
			if rapid.Bool().Draw(t, "held") && view.Acquire() {
				held = append(held, view)
			}
			if from := max(g.m.CompactRevision(), 0) + 1; from <= g.m.Revision() && rapid.Bool().Draw(t, "compaction") {
				g.compact(rapid.Int64Range(from, g.m.Revision()).Draw(t, "compacted to"))
			}
			for range rapid.IntRange(0, 40).Draw(t, "steps") {
				g.m.CompactStep(20)
				g.m.Publish()
			}
			if len(held) > 0 && rapid.Bool().Draw(t, "let go") {
				look(held[0])
				held[0].Release()
				held = held[1:]
			}
			look(g.m.Publish())
		}
		for _, v := range held {
			look(v)
			v.Release()
		}
		if g.settle(100); g.m.Recount() != sizeOf(g.m) {
			t.Fatalf("%d bytes are counted, and there are %d", sizeOf(g.m), g.m.Recount())
		}
	})
}
