package main

import (
	"runtime"
	"testing"
	"time"
)

func TestNextCollection_IsToldOfEach(t *testing.T) {
	for range 3 {
		collected := nextCollection()
		runtime.GC()
		select {
		case <-collected:
		case <-time.After(time.Minute):
			t.Fatal("garbage was collected, and nobody was told")
		}
	}
}

func TestGarbagePercent_IsAShareOfWhatIsInUse(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 10 << 20: 100, 40 << 20: 50, 320 << 20: 12, 8 << 30: 12} {
		if got := garbagePercent(live, 0); got != want {
			t.Errorf("%d MiB in use: %d, want %d", live>>20, got, want)
		}
	}
	for pointers, want := range map[uint64]int{5 << 20: 50, 12 << 20: 60, 30 << 20: 80} {
		if got := garbagePercent(40<<20, pointers); got != want {
			t.Errorf("%d of 40 MiB have pointers: %d, want %d", pointers>>20, got, want)
		}
	}
}

// A process that was busy gives memory back once, after some quiet intervals. One that is busy, or has done nothing since, does not.
func TestRest_GivesBackOnceAfterWork(t *testing.T) {
	r := rest{}
	for i, c := range []struct {
		allocated uint64 // MiB in this interval
		want      bool
	}{{100, false}, {100, false}, {0, false}, {0, false}, {0, true}, {0, false}, {0, false}, {0, false}, {0, false}, {2, false}, {0, false}, {0, false}, {0, false}, {30, false}, {0, false}, {0, false}, {0, true}} {
		if got := r.giveBack(r.allocated + c.allocated<<20); got != c.want {
			t.Errorf("interval %d: %v, want %v", i, got, c.want)
		}
	}
}
