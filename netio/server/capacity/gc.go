package capacity

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// The garbage that the collector may always leave, whatever GOMEMLIMIT says: a share of the memory
// in use, or a minimum. Both exceed what cmd/detcd's pacing leaves, so that a GOMEMLIMIT below the
// data costs no extra cycles.
const (
	minHeadroomBytes = 48 << 20
	headroomDivisor  = 4
)

// collector sets Go's soft memory limit, of which a process has one.
type collector struct {
	hint int64 // GOMEMLIMIT, or unbounded

	mu      sync.Mutex
	ceiling int64 // softLimitPercent of the memory limit, or unbounded
	last    int64 // the soft limit that was last set here
}

// initialSoftLimit is GOMEMLIMIT. It is read before a program's main can set another limit.
var initialSoftLimit = debug.SetMemoryLimit(-1)

// processCollector returns the only collector.
var processCollector = sync.OnceValue(func() *collector {
	c := &collector{hint: unbounded, ceiling: unbounded}
	if os.Getenv("GOMEMLIMIT") != "" {
		c.hint = initialSoftLimit
	}
	c.last = c.hint
	if c.hint != unbounded {
		c.followHeap()
	}
	return c
})

// softLimit returns Go's soft limit. etcd's data is outside the heap, so operators set GOMEMLIMIT
// far below its size. Go would then collect without pause, so the limit rises with the data.
// unused is the free slots in the heap's spans, which Go counts too, and cannot release.
func softLimit(hint, inUse, unused, ceiling int64) int64 {
	floor := inUse + unused + max(inUse/headroomDivisor, minHeadroomBytes)
	return min(max(hint, floor), ceiling)
}

// setLimit keeps the heap below a memory limit, which garbage alone could otherwise reach.
func (c *collector) setLimit(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ceiling = bytes
	if bytes != unbounded {
		c.ceiling = bytes / 100 * softLimitPercent
	}
	c.update()
}

// followHeap updates the soft limit now, and after each collection. A timer would be too slow:
// loading a snapshot can double the heap several times a second.
func (c *collector) followHeap() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.update()
	runtime.AddCleanup(new(*byte), (*collector).followHeap, c)
}

// update sets the soft limit, unless a program that embeds the member has set its own.
func (c *collector) update() {
	if current := debug.SetMemoryLimit(-1); current == c.last || current == c.hint {
		unused := []metrics.Sample{{Name: "/memory/classes/heap/unused:bytes"}}
		metrics.Read(unused)
		c.last = softLimit(c.hint, InUse(), int64(unused[0].Value.Uint64()), c.ceiling)
		debug.SetMemoryLimit(c.last)
	}
}
