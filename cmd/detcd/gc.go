package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// By default Go collects garbage when the heap has doubled. A member's heap is mostly pointer-free
// blocks (package statemachine), so a GC cycle costs about the same for any state size. Collecting
// much earlier keeps the process near the size of its state.
const (
	// A GC cycle takes some milliseconds even for a small heap. So the garbage may reach the bytes
	// allocated in cycleInterval, within these bounds.
	minGarbageBytes = 8 << 20
	maxGarbageBytes = 32 << 20
	cycleInterval   = 500 * time.Millisecond
	// minHeapBytes is the least that Go applies GOGC to. Before the first cycle, no byte is live.
	minHeapBytes = 4 << 20
	// Garbage may always reach 1/garbageDivisor of the live heap.
	garbageDivisor    = 8
	idleCheckInterval = time.Second
	// The process is idle after idleTicks intervals that each allocate at most idleBytes. It then
	// releases memory, if it has allocated minReleaseBytes since the last release.
	idleTicks       = 3
	idleBytes       = 1 << 20
	minReleaseBytes = 16 << 20
)

// gcPercent returns GOGC for a heap of liveBytes, of which pointerBytes contain pointers.
// allocatedBytes is the allocation per cycleInterval. A cycle is slow if many bytes contain
// pointers, as with many leases, so the garbage may also reach twice pointerBytes.
func gcPercent(liveBytes, pointerBytes, allocatedBytes uint64) int {
	liveBytes = max(liveBytes, minHeapBytes)
	atRest := min(max(2*pointerBytes, minGarbageBytes), liveBytes) // a small heap stays small
	headroom := max(min(max(allocatedBytes, atRest), maxGarbageBytes), liveBytes/garbageDivisor)
	return int(max(1, 100*headroom/liveBytes))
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

// paceGC tunes the GC to keep the process small, until ctx is canceled. Setting GOGC disables it.
func paceGC(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	idle, percent, ticker := idleDetector{}, 100, time.NewTicker(idleCheckInterval)
	defer ticker.Stop()
	allocations := allocationRate{since: time.Now()}
	for collected := nextGC(); ; {
		select {
		case <-ctx.Done():
			return
		case <-collected: // not on a timer: startup can double the heap several times a second
			collected = nextGC()
		case <-ticker.C:
			if idle.shouldRelease(readMetric("/gc/heap/allocs:bytes")) {
				runtime.GC() // a sync.Pool's unused buffers need two cycles
				debug.FreeOSMemory()
			}
		}
		rate := allocations.update(time.Now(), readMetric("/gc/heap/allocs:bytes"))
		target := gcPercent(readMetric("/gc/heap/live:bytes"), readMetric("/gc/scan/heap:bytes"), rate)
		if shouldSetGCPercent(percent, target) {
			percent = target
			debug.SetGCPercent(target)
		}
	}
}

// shouldSetGCPercent reports whether GOGC is off by more than a tenth. Setting it stops the world.
func shouldSetGCPercent(current, target int) bool {
	return 10*max(current-target, target-current) > target
}

// nextGC returns a channel that is closed soon after the next GC cycle.
func nextGC() <-chan struct{} {
	c := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, c)
	return c
}

// readMetric reads a runtime metric.
func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// idleDetector detects when a busy process becomes idle.
type idleDetector struct {
	allocated, allocatedAtRelease uint64 // total bytes at the last check and the last release
	ticks                         int
}

// shouldRelease reports whether to release free memory to the OS now. allocated is the total of
// bytes ever allocated.
func (d *idleDetector) shouldRelease(allocated uint64) bool {
	d.ticks++
	if allocated-d.allocated > idleBytes {
		d.ticks = 0
	}
	d.allocated = allocated
	if d.ticks < idleTicks || allocated-d.allocatedAtRelease < minReleaseBytes {
		return false
	}
	d.allocatedAtRelease = allocated
	return true
}

// releaseStartupMemory releases free memory to the OS if it exceeds the live heap. It is for
// members with large values, which move to disk. Other members keep the memory for later reads.
func releaseStartupMemory() {
	runtime.GC()
	if readMetric("/memory/classes/heap/free:bytes") > readMetric("/gc/heap/live:bytes") {
		debug.FreeOSMemory()
	}
}
