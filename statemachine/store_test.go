package statemachine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// grown is a machine to which entries are appended.
type grown struct {
	t rapid.TB
	m *Machine
}

func (g *grown) apply(r *pb.InternalRaftRequest) {
	g.t.Helper()
	index, _ := g.m.Applied()
	g.m.Apply(index+1, 1, &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index + 1}, Requests: []*pb.InternalRaftRequest{r}}, false)
}

func (g *grown) put(key, value string) {
	g.apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}})
}

func (g *grown) compact(revision int64) {
	g.apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}})
}

func (g *grown) snapshot() []byte {
	g.t.Helper()
	r := g.m.Publish().Snapshot()
	defer r.Close()
	var data bytes.Buffer
	if _, err := r.WriteTo(&data); err != nil {
		g.t.Fatal(err)
	}
	return data.Bytes()
}

func historyHash(t rapid.TB, v *View) uint64 {
	t.Helper()
	hash, err := v.ScanHistoryHash()
	if err != nil {
		t.Fatal(err)
	}
	return hash
}

// settle goes on until nothing is left to remove, and publishes.
func (g *grown) settle(step int) {
	for g.m.Publish(); g.m.CompactStep(step) || g.m.Unpublished(); g.m.Publish() {
	}
}

// After a compaction the store takes little more than what is left of it, however large the values are.
func TestStore_GivesBackWhatIsCompacted(t *testing.T) {
	for _, size := range []int{10, 300, 5000, 100 << 10} {
		g := &grown{t: t, m: New()}
		keys := min(20_000, 8<<20/size)
		value := strings.Repeat("v", size)
		for range 3 {
			for i := range keys {
				g.put(fmt.Sprint("/k/", i*7919%keys), value)
			}
		}
		before := g.m.store.Stats().BlockBytes
		g.compact(g.m.Revision())
		g.settle(1000)
		total, _ := g.m.Published().Sizes()
		if kept := g.m.store.Stats().BlockBytes; kept > total*4/3+256<<10 || kept > before/2 {
			t.Errorf("values of %d bytes: %d KiB are kept of %d KiB, and %d KiB are there", size, kept>>10, before>>10, total>>10)
		}
		if v := g.m.Published(); v.ScanStateHash() != v.StateHash() || v.Keys() != keys {
			t.Errorf("values of %d bytes: %d keys of %d are left, or others", size, v.Keys(), keys)
		}
	}
}

// Where a key has been written very often since, its old version moves out of a block that is
// nearly empty, too, and is still found.
func TestStore_MovesWhatLiesBeneathManyVersions(t *testing.T) {
	g := &grown{t: t, m: New()}
	for i := range 1000 {
		g.put(fmt.Sprint("/k/", i), strings.Repeat("v", 300))
	}
	for i := range 1000 {
		if i%5 > 0 && i != 6 {
			g.put(fmt.Sprint("/k/", i), "short")
		}
	}
	old := g.m.Revision()
	for _, key := range []string{"/k/5", "/k/6"} { // two in one block
		for range 5 * store.LinkEvery {
			g.put(key, "again")
		}
	}
	before := g.m.store.Stats().BlockBytes
	g.compact(old)
	for g.m.Publish(); g.m.CompactStep(10); {
	}
	if g.m.store.Stats().RetiredBlocks == 0 {
		t.Error("no block was given up")
	}
	g.settle(10)
	for _, key := range []string{"/k/5", "/k/6"} {
		r, err := g.m.Published().Range(&pb.RangeRequest{Key: []byte(key), Revision: old})
		if err != nil || r.Count != 1 || len(valueAt(r, 0)) != 300 {
			t.Errorf("%s at revision %d: %v, %v", key, old, r, err)
		}
	}
	kept := g.m.store.Stats().BlockBytes
	if v := g.m.Published(); v.ScanStateHash() != v.StateHash() || v.Keys() != 1000 || kept > before/2 {
		t.Errorf("%d keys are left, or others, in %d bytes of %d", v.Keys(), kept, before)
	}
}

// A block that is given up stays as long as a view leads to it, whoever was on the way there.
func TestStore_KeepsWhatAViewLeadsTo(t *testing.T) {
	g := &grown{t: t, m: New()}
	value := func(i int) string { return strings.Repeat(fmt.Sprint(i%10), 200) }
	for i := range 1000 {
		g.put(fmt.Sprint("/k/", i), value(i))
	}
	g.compact(g.m.Revision())
	g.settle(1000)
	for i := range 1000 {
		if i%10 > 0 {
			g.put(fmt.Sprint("/k/", i), value(i+1))
		}
		if i%7 == 0 {
			g.apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: fmt.Append(nil, "/k/", i)}})
		}
	}
	g.put("/k/1", "the newest")
	g.compact(g.m.Revision())
	held := g.m.Publish()
	if !held.Acquire() {
		t.Fatal("the published view is not in use")
	}
	for g.m.CompactStep(1 << 20) {
	}
	g.m.Publish()
	if g.m.CompactStep(1 << 20); len(g.m.store.Retired()) == 0 {
		t.Fatal("nothing was given up, or it was given back")
	}
	want := historyHash(t, held)
	for i := range 5000 { // fills what was given up, if it was given back
		g.put(fmt.Sprint("/other/", i), value(i))
	}
	if held.ScanStateHash() != held.StateHash() || historyHash(t, held) != want {
		t.Error("a view that is held shows something else")
	}
	held.Release()
	g.settle(1000)
	if len(g.m.store.Retired()) > 0 {
		t.Errorf("%d blocks and chains are still waiting though no view is held", len(g.m.store.Retired()))
	}
}

// valueAt is the i-th value of an answer.
func valueAt(r *mvcc.RangeResult, i int) []byte {
	if err := r.Load(); err != nil {
		panic(err)
	}
	return r.KeyValue(i).Value
}

// sizeOf is the running sum that the machine's next view would report.
func sizeOf(m *Machine) int64 { return m.keys.Bytes() + m.totals.Bytes() }
