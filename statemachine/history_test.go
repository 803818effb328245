package statemachine

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/detcd/detcd/statemachine/inspect"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"
)

// The versions of a key are those that were written, however they are asked for, after each compaction,
// in a view that is held meanwhile, and in a machine that was made of a snapshot.
func TestPast_IsWhatWasWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := &grown{t: t, m: New()}
		type made struct {
			revision int64
			value    string // empty: deleted
		}
		written := map[string][]made{}
		keys := []string{"/a", "/b"}
		look := func(v *View) {
			t.Helper()
			for _, key := range keys {
				var want []made
				for _, w := range slices.Backward(written[key]) {
					if w.revision > v.Revision() {
						continue
					}
					if kept := w.revision > v.CompactRevision(); kept || w.value != "" {
						want = append(want, w)
						if !kept {
							break
						}
						continue
					}
					break
				}
				q := inspect.HistoryQuery{Key: []byte(key), Limit: rapid.IntRange(1, 40).Draw(t, "versions a time"), Bytes: 1 << 20}
				if from := rapid.Int64Range(0, v.Revision()+3).Draw(t, "before"); from > 0 {
					q.Before = from
					want = slices.DeleteFunc(want, func(w made) bool { return w.revision >= from })
				}
				var got []made
				for more := true; more; {
					var found []inspect.HistoryEntry
					var err error
					if found, more, err = v.KeyHistory(q); err != nil ||
						more && len(found) != q.Limit {
						t.Fatalf("%d versions, and more: %v, %v", len(found), more, err)
					}
					for _, p := range found {
						if p.Deleted != (len(p.Value) == 0) || string(p.Key) != key {
							t.Fatalf("it has %v", p)
						}
						got = append(got, made{p.ModRevision, string(p.Value)})
						q.Before = p.ModRevision
					}
				}
				if !slices.Equal(got, want) {
					t.Fatalf("%s at revision %d, compacted %d, before %d: %v, want %v", key, v.Revision(), v.CompactRevision(), q.Before, got, want)
				}
			}
		}
		var held []*View
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			key := rapid.SampledFrom(keys).Draw(t, "key")
			switch rapid.IntRange(0, 12).Draw(t, "what") {
			case 0:
				if before := g.m.Revision(); g.remove(key) {
					written[key] = append(written[key], made{before + 1, ""})
				}
			case 1:
				if g.m.Revision() > g.m.CompactRevision() {
					g.compact(rapid.Int64Range(max(g.m.CompactRevision()+1, 1), g.m.Revision()).Draw(t, "compacted"))
				}
			case 2:
				if v := g.m.Publish(); v.Acquire() {
					held = append(held, v)
				}
			case 3:
				g.m.Publish()
				g.m.CompactStep(rapid.IntRange(1, 50).Draw(t, "budget"))
			default:
				for range rapid.IntRange(1, 40).Draw(t, "times") {
					value := fmt.Sprint("v", g.m.Revision())
					g.put(key, value)
					written[key] = append(written[key], made{g.m.Revision(), value})
				}
			}
		}
		look(g.m.Publish())
		for _, v := range held {
			look(v)
			v.Release()
		}
		again, err := Restore(bytes.NewReader(g.snapshot()))
		if err != nil {
			t.Fatal(err)
		}
		look(again.Published())
	})
}

// remove deletes a key, and says whether there was one.
func (g *grown) remove(key string) bool {
	before := g.m.Revision()
	g.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}})
	return g.m.Revision() > before
}
