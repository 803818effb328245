package statemachine

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// cachedSize is a little more than one value of these tests takes in the cache.
const cachedSize = 1100

func cachedValue(i int) string { return strings.Repeat(fmt.Sprintf("%04d ", i), 200) }

// newCachingMachine returns a machine with so many values in files, and an empty cache.
func newCachingMachine(t *testing.T, values int, limit int64) *filedMachine {
	g := newFiledMachine(t, 1)
	g.fill(0, values)
	g.m.TrimCache(limit)
	return g
}

// fill writes the values [from, to) to files.
func (g *filedMachine) fill(from, to int) {
	for i := from; i < to; i++ {
		g.put(fmt.Sprintf("k%04d", i), cachedValue(i))
	}
	g.files.writeOut(g.m)
}

// list reads the values [from, to), and returns how many came from files.
func (g *filedMachine) list(from, to int) (reads int) {
	g.t.Helper()
	before := g.files.reads
	result, err := g.m.Publish().Range(&pb.RangeRequest{
		Key: fmt.Appendf(nil, "k%04d", from), RangeEnd: fmt.Appendf(nil, "k%04d", to),
	})
	if err == nil {
		err = result.Load()
	}
	if err != nil || result.Len() != to-from {
		g.t.Fatalf("the list of %d to %d fails, or is incomplete: %v", from, to, err)
	}
	for i := range result.Len() {
		if got := string(result.KeyValue(i).Value); got != cachedValue(from+i) {
			g.t.Fatalf("value %d is %.20q", from+i, got)
		}
	}
	if err := g.m.store.CheckConsistency(); err != nil {
		g.t.Fatal(err)
	}
	return g.files.reads - before
}

func TestCache_AValueInUseIsReadOnce(t *testing.T) {
	g := newCachingMachine(t, 100, 1<<20)
	if first, second := g.list(0, 100), g.list(0, 100); first != 100 || second != 0 {
		t.Errorf("the first list reads %d values from files, and the second %d", first, second)
	}
	for range 10 {
		for range 1000 { // 100 seconds
			g.m.TrimCache(1 << 20)
		}
		if reads := g.list(0, 50); reads != 0 {
			t.Fatalf("%d values in use were evicted", reads)
		}
	}
	if reads := g.list(50, 100); reads != 50 {
		t.Errorf("%d of 50 values were evicted after 1,000 seconds without use", reads)
	}
}

// Under LRU, a repeated scan of more than fits would never hit.
func TestCache_ALongScanKeepsItsFirstPart(t *testing.T) {
	g := newCachingMachine(t, 1000, 500*cachedSize)
	for round := range 5 {
		if reads := g.list(0, 1000); round > 0 && reads > 510 {
			t.Errorf("round %d reads %d of 1,000 values, although half fit", round, reads)
		}
		g.m.TrimCache(500 * cachedSize)
	}
}

func TestCache_AFullCacheTakesValuesThatComeIntoUse(t *testing.T) {
	g := newCachingMachine(t, 1000, 500*cachedSize)
	g.list(0, 900)
	for range 100 {
		g.m.TrimCache(500 * cachedSize)
		g.list(900, 1000)
	}
	if reads := g.list(900, 1000); reads != 0 {
		t.Errorf("after ten seconds, %d of 100 values in use are not cached", reads)
	}
}

func TestCache_YieldsAtOnce(t *testing.T) {
	g := newCachingMachine(t, 100, 1<<20)
	memory := g.m.Memory()
	for _, limit := range []int64{10 * cachedSize, 0} {
		g.list(0, 100)
		if g.m.Memory() != memory {
			t.Error("cached values count towards NOSPACE")
		}
		g.m.TrimCache(limit)
		if bytes := g.m.store.CachedBytes(); bytes > limit {
			t.Errorf("it keeps %d bytes under a limit of %d", bytes, limit)
		}
	}
}

// A resumed watch reads the newest values. Values that nobody reads take only an eighth.
func TestCache_KeepsTheNewestWrittenValues(t *testing.T) {
	g := newCachingMachine(t, 0, 800*cachedSize)
	g.fill(0, 10)
	g.list(0, 10)
	g.fill(10, 1000)
	if bytes := g.m.store.CachedBytes(); bytes > 115*cachedSize {
		t.Errorf("%d bytes are cached", bytes)
	}
	if used, newest := g.list(0, 10), g.list(900, 1000); used+newest > 0 {
		t.Errorf("%d values in use and %d of the newest are not cached", used, newest)
	}
}

func TestCache_ASnapshotDoesNotFillIt(t *testing.T) {
	g := newCachingMachine(t, 100, 1<<20)
	g.snapshot()
	if bytes := g.m.store.CachedBytes(); bytes != 0 || g.files.reads != 100 {
		t.Errorf("a snapshot reads %d values, and leaves %d bytes cached", g.files.reads, bytes)
	}
}

func TestCache_HidesNoDamageFromTheScrub(t *testing.T) {
	g := newCachingMachine(t, 10, 1<<20)
	g.list(0, 10)
	g.files.lost = true
	if _, err := g.m.Publish().CheckValues(0, 1<<20); err == nil {
		t.Error("the scrub does not find the damage")
	}
}

// Compacted values free their slots for new ones.
func TestCache_ForgetsCompactedValues(t *testing.T) {
	g := newCachingMachine(t, 100, 1<<20)
	g.list(0, 100)
	g.apply(&pb.InternalRaftRequest{
		DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")},
	})
	g.put("other", "")
	g.compact(g.m.Revision())
	g.settle(100)
	if bytes := g.m.store.CachedBytes(); bytes != 0 {
		t.Errorf("%d bytes are still cached", bytes)
	}
	g.fill(100, 200)
	g.list(100, 200)
}
