package statemachine

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// agingMachine is a machine whose replaced values may leave the memory.
type agingMachine struct {
	grown
	files memoryFiles
}

func newAgingMachine(t rapid.TB) *agingMachine {
	g := &agingMachine{grown: grown{t: t, m: New()}}
	g.m.SetExternal(g.outside())
	g.m.setFormat(format.Newest)
	return g
}

func (g *agingMachine) outside() store.External {
	return store.External{From: 1 << 20, AgingFrom: 1, Files: storetest.Files(g.files.ReadExtent)}
}

// write does what a member's lane does with aging values. done tells the machine; nil: there were
// none.
func (g *agingMachine) write(keep int64) (done func()) {
	found := g.m.Aging(keep, 1<<20)
	if found == nil {
		return nil
	}
	pieces, _ := g.files.writeAging(found)
	return func() { g.m.Aged(found, pieces) }
}

func (f *memoryFiles) writeAging(found *store.Aging) (pieces []store.Extent, _ error) {
	for _, kv := range found.KeyValues() {
		pieces = append(pieces, store.Extent{File: 1, Offset: int64(len(f.kvs)), Bytes: 1})
		f.kvs = append(f.kvs, bytes.Clone(kv))
	}
	return pieces, nil
}

func (g *agingMachine) age(keep int64) {
	for done := g.write(keep); done != nil; done = g.write(keep) {
		done()
	}
}

// overwrite makes so many puts to 100 keys.
func (g *agingMachine) overwrite(puts int) {
	for i := range puts {
		g.put(fmt.Sprint("/k/", i%100), fmt.Sprintf("%256d", g.m.Revision()+1))
	}
}

// Old history takes a third of the memory, all of it can be read, and no key's present value
// leaves.
func TestAging_OldValuesLeave(t *testing.T) {
	g := newAgingMachine(t)
	g.overwrite(20_000)
	before, hash := g.m.store.Stats().BlockBytes, historyHash(t, g.m.Publish())
	const keep = 1 << 20
	g.age(keep)
	if left := g.m.RecountAging(); left > keep || left < keep/2 || !g.m.HasAged() {
		t.Errorf("history takes %d bytes, and may take %d", left, keep)
	}
	g.age(0)
	v := g.m.Publish()
	if kept := g.m.store.Stats().BlockBytes; kept > before/3 || historyHash(t, v) != hash {
		t.Errorf("%d bytes of %d are left, or another history", kept, before)
	}
	if v.InFile([]byte("/k/0")) || v.InFileAt([]byte("/k/0"), v.Revision()) ||
		!v.InFileAt([]byte("/k/0"), 2) || g.m.store.AllInMemory() {
		t.Error("a present value is in a file, or an old one is not")
	}
	for rev := int64(2); rev <= v.Revision(); rev += 7 {
		r := &pb.RangeRequest{Key: fmt.Append(nil, "/k/", (rev-2)%100), Revision: rev}
		got, err := v.Range(r)
		if err == nil {
			err = got.Load()
		}
		if err != nil || string(got.KeyValue(0).Value) != fmt.Sprintf("%256d", rev) {
			t.Fatalf("at revision %d: %v, %v", rev, got, err)
		}
	}
}

// A member that compacts again and again uses the same slots, and needs nothing old in the files.
func TestAging_SlotsAreUsedAgain(t *testing.T) {
	g := newAgingMachine(t)
	const puts = 2000
	for range 10 {
		g.overwrite(puts)
		g.age(0)
		g.compact(g.m.Revision())
		g.settle(100)
	}
	if slots := g.m.store.Stats().Slots; slots > puts+384 || g.m.HasAged() {
		t.Errorf("there are %d slots for %d values", slots, puts)
	}
	if !g.m.store.AllInMemory() || g.m.ExternalValues() != 0 || g.m.ValuesInFiles() != 0 {
		t.Errorf("values of %d bytes are left, %d in files", g.m.ExternalValues(), g.m.ValuesInFiles())
	}
}

// A snapshot names old values, and they take no more after a start than before.
func TestAging_StaysBriefAfterAStart(t *testing.T) {
	g := newAgingMachine(t)
	g.overwrite(2000)
	g.age(0)
	r := g.m.Publish().Snapshot()
	r.ReferenceFiles = true
	data, err := io.ReadAll(r)
	if err := errors.Join(err, r.Close()); err != nil || len(data) > len(g.snapshot())/3 {
		t.Fatalf("a snapshot of %d bytes: %v", len(data), err)
	}
	m, err := RestoreWith(bytes.NewReader(data), format.Newest, g.outside())
	if err != nil || historyHash(t, m.Published()) != historyHash(t, g.m.Published()) {
		t.Fatalf("another history is restored: %v", err)
	}
	if full := m.store.Stats().FullSlots; full > 0 {
		t.Fatalf("%d slots have more than briefs", full)
	}
}

// A snapshot with all values is read within the bound, unless the disk takes nothing.
func TestAging_WhileASnapshotIsRead(t *testing.T) {
	g := newAgingMachine(t)
	g.overwrite(5000)
	data, o := g.snapshot(), g.outside()
	o.History = 100 << 10
	full := func(*store.Aging) ([]store.Extent, error) { return nil, nil }
	for i, write := range []func(*store.Aging) ([]store.Extent, error){g.files.writeAging, full} {
		o.WriteAging = write
		m, err := RestoreWith(bytes.NewReader(data), format.Newest, o)
		if err != nil || historyHash(t, m.Published()) != historyHash(t, g.m.Published()) {
			t.Fatalf("another history is restored: %v", err)
		}
		if left := m.RecountAging(); left <= o.History != (i == 0) {
			t.Errorf("case %d: history takes %d bytes", i, left)
		}
	}
	failure := errors.New("the disk fails")
	o.WriteAging = func(*store.Aging) ([]store.Extent, error) { return nil, failure }
	if _, err := RestoreWith(bytes.NewReader(data), format.Newest, o); !errors.Is(err, failure) {
		t.Errorf("the error is %v", err)
	}
}

// A watcher has loaded an event, and then the value before it leaves the memory.
func TestAging_ALoadedEventKeepsItsValues(t *testing.T) {
	g := newAgingMachine(t)
	g.put("k", strings.Repeat("old", 100))
	g.put("k", "new")
	events, _ := g.m.Publish().Events(3)
	e, _ := events.Next()
	if err := e.Load(true); err != nil {
		t.Fatal(err)
	}
	if g.age(0); !g.m.HasAged() || string(e.PrevKV().GetValue()) != strings.Repeat("old", 100) {
		t.Errorf("the value before is %v", e.PrevKV())
	}
}

// Values of all sizes age beside deletions, compactions and views in use. The machine stays equal
// to one that keeps all in memory.
func TestAging_ChangesNothingThatCanBeRead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g, plain := newAgingMachine(t), &grown{t: t, m: New()}
		plain.m.setFormat(format.Newest)
		both := func(r *pb.InternalRaftRequest) { g.apply(r); plain.apply(r) }
		key := rapid.Map(rapid.IntRange(0, 5), func(i int) []byte { return fmt.Append(nil, i) })
		var done func()
		var old *View
		var oldHash uint64
		t.Repeat(map[string]func(*rapid.T){
			"puts": func(t *rapid.T) {
				k := key.Draw(t, "key")
				most := rapid.SampledFrom([]int{2, 300, 700}).Draw(t, "bytes")
				for i := range rapid.IntRange(1, 80).Draw(t, "puts") {
					value := bytes.Repeat([]byte{byte(i)}, most-i%3)
					both(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: k, Value: value}})
				}
			},
			"delete": func(t *rapid.T) {
				k := key.Draw(t, "key")
				both(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: k}})
			},
			"compact": func(t *rapid.T) {
				to := rapid.Int64Range(1, g.m.Revision()).Draw(t, "revision")
				both(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: to}})
			},
			"step": func(t *rapid.T) { g.m.CompactStep(rapid.IntRange(1, 300).Draw(t, "budget")) },
			"age": func(*rapid.T) {
				if done != nil {
					done()
				}
				done = g.write(0)
			},
			"hold": func(t *rapid.T) {
				if old != nil {
					if historyHash(t, old) != oldHash || old.ScanStateHash() != old.StateHash() {
						t.Fatal("a view in use has changed")
					}
					old.Release()
				}
				old = g.m.Publish()
				old.Acquire()
				oldHash = historyHash(t, old)
			},
			"": func(t *rapid.T) {
				if !bytes.Equal(g.snapshot(), plain.snapshot()) {
					t.Fatal("the states differ")
				}
				if counted := g.m.RecountAging(); counted > g.m.store.Stats().AgingBytes {
					t.Fatalf("%d bytes could age, and %d do", counted, g.m.store.Stats().AgingBytes)
				}
			},
		})
		if old != nil {
			old.Release()
		}
		g.compact(g.m.Revision())
		g.put("last", "")
		g.compact(g.m.Revision())
		if g.settle(100); g.m.ExternalValues() != 0 || g.m.store.Stats().BlockBytes > 64<<10 {
			t.Fatalf("%d bytes outside, %d inside", g.m.ExternalValues(), g.m.store.Stats().BlockBytes)
		}
	})
}
