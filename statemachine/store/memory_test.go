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
			for number := range int64(fullValueInterval) {
				rev++
				f := KeyValue{Key: fmt.Append(nil, "key/", key), Create: 1, Mod: rev, Number: number + 1}
				h := &valueLocation{size: 2000,
					extent: Extent{File: 1, Bytes: 50, Offset: 50 * rev}}
				if f.Number < fullValueInterval {
					h.baseMain = rev + 1
				}
				s.AddEvent(chain, &f, Change{KV: f.Append(nil), handle: &valueHandle{size: 2000}, location: h}, 0)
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

// A version that is replaced within the revision of a compaction is hidden, and so has lost its
// chain number when it leaves the event log.
func TestLastLinked_ForgetsAHiddenVersion(t *testing.T) {
	s := New()
	chain := s.NewChain()
	var rev, events int64
	put := func(sub int32) *Version {
		events++
		f := KeyValue{Key: []byte("k"), Create: 1, Mod: rev, Number: events}
		return s.Put(chain, sub, Signature{}, &f, 0)
	}
	for rev = 1; !put(0).isLinked(); rev++ {
	}
	put(1)
	for _, pass := range [][2]int64{{0, rev}, {events - 2, rev + 1}} {
		s.BeginPass(pass[1])
		for pos := pass[0]; pos < events; pos++ {
			s.CompactEvent(pos, pass[1], 0, func(*Version) {})
		}
	}
	if len(s.lastLinked) != 0 {
		t.Errorf("the event log is empty, and lastLinked has %v", s.lastLinked)
	}
}

// A shortRecordPage gets a pointerPage as soon as one of its slots is freed or moved.
func TestMemory_CountsThePointersOfBriefPages(t *testing.T) {
	s := New()
	s.AllowFiles(true)
	var slots []uint32
	for i := range int64(1000 * slotsPerPage) {
		f := KeyValue{Key: fmt.Append(nil, i), Create: 1, Mod: i + 1, Number: 1}
		h := &valueLocation{size: 2000, extent: Extent{File: 1, Bytes: 50, Offset: 50 * i}}
		v := s.AddBase(s.NewChain(), &f, Change{handle: &valueHandle{size: 2000}, location: h}, 0)
		slots = append(slots, v.handle().slot)
	}
	heap, counted := liveHeap(), s.Memory()
	for i := 0; i < len(slots); i += slotsPerPage {
		s.external.release(slots[i])
	}
	if heap, more := liveHeap()-heap, s.Memory()-counted; heap > more+counted/20 {
		t.Errorf("the heap grows by %d bytes, and Memory by %d from %d", heap, more, counted)
	}
	runtime.KeepAlive(slots)
}
