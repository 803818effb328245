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
	garbageLeast  = 8 << 20
	garbageMost   = 32 << 20
	cycleInterval = 500 * time.Millisecond
	// garbagePart is the part of what is in use that garbage may come to.
	garbagePart = 8
	// paceInterval is how often the process is looked at for rest.
	paceInterval = time.Second
	// restTicks is for how many intervals the process must have allocated less than restBytes in each to be at rest, and worthwhile what it must have allocated since it last gave memory back.
	restTicks  = 3
	restBytes  = 1 << 20
	worthwhile = 16 << 20
)

// garbagePercent is what GOGC has to be where so many bytes are in use, and so many of them
// have pointers. allocated is the bytes that the process allocates per cycleInterval. A cycle takes
// long if many bytes have pointers, as with many leases, so the garbage may reach twice those too.
func garbagePercent(live, pointers, allocated uint64) int {
	live = max(live, 1)
	room := min(max(allocated, 2*pointers, garbageLeast), garbageMost)
	room = max(min(room, live), live/garbagePart) // a small heap stays small
	return int(max(1, 100*room/live))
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

// pace keeps the process small until ctx ends. Who has set GOGC has decided otherwise.
func pace(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	r, percent, tick := rest{}, 100, time.NewTicker(paceInterval)
	defer tick.Stop()
	allocations := allocationRate{since: time.Now()}
	for collected := nextCollection(); ; {
		select {
		case <-ctx.Done():
			return
		case <-collected: // not by the clock: in one second a start can double the heap several times
			collected = nextCollection()
		case <-tick.C:
			if r.giveBack(figure("/gc/heap/allocs:bytes")) {
				runtime.GC() // buffers that were kept for use again (sync.Pool) are garbage when nobody has used them between two looks
				debug.FreeOSMemory()
			}
		}
		rate := allocations.update(time.Now(), figure("/gc/heap/allocs:bytes"))
		p := garbagePercent(figure("/gc/heap/live:bytes"), figure("/gc/scan/heap:bytes"), rate)
		if worthSetting(percent, p) {
			percent = p
			debug.SetGCPercent(p)
		}
	}
}

// worthSetting says whether a pace is off by more than a tenth. To set it stops all goroutines.
func worthSetting(is, wanted int) bool { return 10*max(is-wanted, wanted-is) > wanted }

// nextCollection returns a channel that is closed soon after Go has next collected garbage.
func nextCollection() <-chan struct{} {
	c := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, c)
	return c
}

// figure reads one of the runtime's metrics.
func figure(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// rest notices when a busy process has come to rest.
type rest struct {
	allocated, given uint64 // bytes, when last looked at, and when memory was last given back
	ticks            int
}

// giveBack says whether now is the time to give unused memory back to the system. allocated is all that the process has ever allocated, in bytes.
func (r *rest) giveBack(allocated uint64) bool {
	if r.ticks++; allocated-r.allocated > restBytes {
		r.ticks = 0
	}
	r.allocated = allocated
	if r.ticks < restTicks || allocated-r.given < worthwhile {
		return false
	}
	r.given = allocated
	return true
}

// giveBackStart gives back what a start has taken, where that is more than what is in use. It is for
// members with large values, which leave the memory. Others keep it: reads will want it again.
func giveBackStart() {
	runtime.GC()
	if figure("/memory/classes/heap/free:bytes") > figure("/gc/heap/live:bytes") {
		debug.FreeOSMemory()
	}
}
