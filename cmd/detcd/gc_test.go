package main

import (
	"runtime"
	"testing"
	"time"
)

func TestNextCollection_IsToldOfEach(t *testing.T) {
	for range 3 {
		collected := nextGC()
		runtime.GC()
		select {
		case <-collected:
		case <-time.After(time.Minute): // after two, the runtime collects by itself
			t.Fatal("garbage was collected, and nobody was told")
		}
	}
}

func TestGarbagePercent(t *testing.T) {
	for _, c := range []struct {
		live, pointers, allocated uint64 // MiB
		want                      int
	}{
		{0, 0, 0, 100}, {0, 0, 100, 800}, {5, 0, 1, 100}, {5, 0, 10, 200}, {5, 0, 100, 640},
		{40, 0, 0, 20}, {320, 0, 0, 12}, {8192, 0, 100, 12},
		{40, 0, 20, 50}, {40, 0, 500, 80},
		{40, 3, 0, 20}, {40, 12, 0, 60}, {40, 30, 0, 80},
	} {
		if got := gcPercent(c.live<<20, c.pointers<<20, c.allocated<<20); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestAllocationRate_IgnoresShortIntervals(t *testing.T) {
	start := time.Unix(1, 0)
	a := allocationRate{since: start}
	if got := a.update(start.Add(4*cycleInterval), 400); got != 100 {
		t.Errorf("400 bytes in four intervals: got %d", got)
	}
	if got := a.update(start.Add(4*cycleInterval+time.Microsecond), 500); got != 100 {
		t.Errorf("a microsecond later: got %d", got)
	}
	if got := a.update(start.Add(6*cycleInterval), 500); got != 50 {
		t.Errorf("100 bytes in two intervals: got %d", got)
	}
}

// A process that was busy gives memory back once, after some quiet intervals. One that is busy, or has done nothing since, does not.
func TestRest_GivesBackOnceAfterWork(t *testing.T) {
	r := idleDetector{}
	for i, c := range []struct {
		allocated uint64 // MiB in this interval
		want      bool
	}{{100, false}, {100, false}, {0, false}, {0, false}, {0, true}, {0, false}, {0, false}, {0, false}, {0, false}, {2, false}, {0, false}, {0, false}, {0, false}, {30, false}, {0, false}, {0, false}, {0, true}} {
		if got := r.shouldRelease(r.allocated + c.allocated<<20); got != c.want {
			t.Errorf("interval %d: %v, want %v", i, got, c.want)
		}
	}
}
