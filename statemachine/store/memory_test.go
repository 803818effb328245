package store

import (
	"fmt"
	"runtime"
	"testing"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// wantCounted fails if the store that build fills takes a tenth more heap than Memory reports.
func wantCounted(t *testing.T, build func(*Store)) {
	before := liveHeap()
	s := New()
	s.AllowFiles(true)
	build(s)
	heap := liveHeap() - before
	t.Logf("Memory is %d, and the heap %d", s.Memory(), heap)
	if counted := s.Memory(); heap > counted+counted/10 {
		t.Errorf("Memory misses %d%% of the heap", 100*(heap-counted)/heap)
	}
}

// The base of a delta from a snapshot is unknown when the delta gets its slot.
func TestMemory_CountsLoadedDeltas(t *testing.T) {
	wantCounted(t, func(s *Store) {
		var rev int64
		for key := range 10_000 {
			chain := s.NewChain()
			for number := range int64(wholeEvery) {
				rev++
				f := KeyValue{Key: fmt.Append(nil, "key/", key), Create: 1, Mod: rev, Number: number + 1}
				h := &held{size: 2000, piece: Piece{File: 1, Bytes: 50, Offset: 50 * rev}}
				if f.Number < wholeEvery {
					h.baseMain = rev + 1
				}
				s.AddEvent(chain, &f, Change{KV: f.Append(nil), outline: &outline{size: 2000}, held: h}, 0)
			}
		}
	})
}

// A key stays in lastLinked after a compaction has removed all its history.
func TestMemory_CountsLastLinked(t *testing.T) {
	wantCounted(t, func(s *Store) {
		const keys = 30_000
		for range keys {
			s.NewChain()
		}
		var rev int64
		for number := range int64(LinkEvery + 2) {
			first := rev
			for chain := uint32(1); chain <= keys; chain++ {
				rev++
				key := fmt.Append(nil, "key/", chain)
				f := KeyValue{Key: key, Value: key, Create: 1, Mod: rev, Number: number + 1}
				s.Put(chain, 0, Signature{}, &f, first)
			}
			s.BeginPass(rev + 1)
			for pos := first; pos < rev; pos++ {
				s.CompactEvent(pos, rev+1, 0, func(*Version) {})
			}
			s.Evacuate(1<<30, 0)
			s.Release(0)
		}
	})
}
