package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Go looks for garbage when the heap has grown to twice what was in use. A member's heap is mostly blocks without pointers (package statemachine), so that a look costs about the same
// however large the state is. So it may look much sooner, and the process stays near the size of its state.
const (
	// A GC cycle takes some milliseconds even for a small heap. So the garbage may reach what is
	// allocated in cycleInterval, within these bounds in bytes.
	minGarbageBytes = 8 << 20
	maxGarbageBytes = 32 << 20
	cycleInterval   = 500 * time.Millisecond
	// garbageDivisor is the part of what is in use that garbage may come to.
	garbageDivisor = 8
	// idleCheckInterval is how often the process is looked at for rest.
	idleCheckInterval = time.Second
	// idleTicks is for how many intervals the process must have allocated less than idleBytes in each to be at rest, and worthwhile what it must have allocated since it last gave memory back.
	idleTicks       = 3
	idleBytes       = 1 << 20
	minReleaseBytes = 16 << 20
)

// gcPercent is what GOGC has to be where so many bytes are in use, and so many of them
// have pointers. allocated is the bytes that the process allocates per cycleInterval. A cycle takes
// long if many bytes have pointers, as with many leases, so the garbage may reach twice those too.
func gcPercent(live, pointers, allocated uint64) int {
	live = max(live, 1)
	headroom := min(max(allocated, 2*pointers, minGarbageBytes), maxGarbageBytes)
	headroom = max(min(headroom, live), live/garbageDivisor) // a small heap stays small
	return int(max(1, 100*headroom/live))
}

// allocationRate measures the bytes allocated per cycleInterval.
type allocationRate struct {
	since time.Time
	total uint64
	rate  uint64
}

// update takes the total of allocated bytes, and returns the rate since the previous update.
func (a *allocationRate) update(now time.Time, total uint64) uint64 {
	if elapsed := now.Sub(a.since); elapsed >= cycleInterval/10 {
		a.rate = uint64(float64(total-a.total) * float64(cycleInterval) / float64(elapsed))
		a.since = now
		a.total = total
	}
	return a.rate
}

// paceGC keeps the process small until ctx ends. Who has set GOGC has decided otherwise.
func paceGC(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	idle, percent, tick := idleDetector{}, 100, time.NewTicker(idleCheckInterval)
	defer tick.Stop()
	allocations := allocationRate{since: time.Now()}
	for collected := nextGC(); ; {
		select {
		case <-ctx.Done():
			return
		case <-collected: // not by the clock: in one second a start can double the heap several times
			collected = nextGC()
		case <-tick.C:
			if idle.shouldRelease(readMetric("/gc/heap/allocs:bytes")) {
				runtime.GC() // buffers that were kept for use again (sync.Pool) are garbage when nobody has used them between two looks
				debug.FreeOSMemory()
			}
		}
		rate := allocations.update(time.Now(), readMetric("/gc/heap/allocs:bytes"))
		p := gcPercent(readMetric("/gc/heap/live:bytes"), readMetric("/gc/scan/heap:bytes"), rate)
		if shouldSetGCPercent(percent, p) {
			percent = p
			debug.SetGCPercent(p)
		}
	}
}

// shouldSetGCPercent says whether a pace is off by more than a tenth. To set it stops all goroutines.
func shouldSetGCPercent(current, target int) bool {
	return 10*max(current-target, target-current) > target
}

// nextGC returns a channel that is closed soon after Go has next collected garbage.
func nextGC() <-chan struct{} {
	c := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, c)
	return c
}

// readMetric reads one of the runtime's metrics.
func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// idleDetector notices when a busy process has come to rest.
type idleDetector struct {
	allocated, allocatedAtRelease uint64 // bytes, when last looked at, and when memory was last given back
	ticks                         int
}

// shouldRelease says whether now is the time to give unused memory back to the system. allocated is all that the process has ever allocated, in bytes.
func (r *idleDetector) shouldRelease(allocated uint64) bool {
	if r.ticks++; allocated-r.allocated > idleBytes {
		r.ticks = 0
	}
	r.allocated = allocated
	if r.ticks < idleTicks || allocated-r.allocatedAtRelease < minReleaseBytes {
		return false
	}
	r.allocatedAtRelease = allocated
	return true
}

// releaseStartupMemory gives back what a start has taken, where that is more than what is in use. It is for
// members with large values, which leave the memory. Others keep it: reads will want it again.
func releaseStartupMemory() {
	runtime.GC()
	if readMetric("/memory/classes/heap/free:bytes") > readMetric("/gc/heap/live:bytes") {
		debug.FreeOSMemory()
	}
}
