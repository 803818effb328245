// Package capacity determines the process's limits on memory and file descriptors, and divides them
// among their users. Package node/space computes a member's needs.
//
// Concurrency: any goroutine may call any method, unless its comment says otherwise.
package capacity

import (
	"runtime"
	"runtime/debug"
	gometrics "runtime/metrics"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/space"
)

// Memory tracks the process's memory limit and usage.
type Memory struct {
	configuredLimit, configuredBudget int64 // config.Member's MemoryLimit and MemoryBudget
	root                              string
	log                               *zap.Logger
	limits                            atomic.Pointer[memoryLimits] // as of the last Refresh
	used                              func() int64
	freeRequests                      atomic.Int32 // see free
}

// softLimitPercent is the share of the limit that triggers garbage collection, and that responses
// may fill.
const softLimitPercent = 90

// CgroupRoot is the root directory for cgroup files. Tests override it.
var CgroupRoot = "/"

// NewMemory reads the limits, and sets the garbage collector's soft limit below them. limit and
// budget are config.Member's MemoryLimit and MemoryBudget.
func NewMemory(limit, budget int64, log *zap.Logger) *Memory {
	m := &Memory{configuredLimit: limit, configuredBudget: budget, root: CgroupRoot,
		log: log, used: InUse}
	m.Refresh()
	if hint := processCollector().hint; limit == 0 && hint < m.Limit().Bytes {
		log.Info("GOMEMLIMIT only steers the garbage collector, and the data may exceed it; to "+
			"refuse writes and large requests near a limit, set --memory-limit",
			zap.Int64("gomemlimit-bytes", hint))
	}
	return m
}

// Configure sets a member's memory limits and ports, except Ports.Space. loadedPercent returns how
// much of the snapshot has been read at startup.
func (m *Memory) Configure(limits *core.Limits, ports *node.Ports, loadedPercent func() int64) {
	limits.StoreBytes, limits.HistoryBytes = m.Budget(), historyBudget(m.configuredBudget)
	// A list keeps compressed values compressed. The plain ones must fit into memory too.
	limits.PlainBytes = min(m.maxCacheBytes(), defaultCacheBytes)
	if limit := m.Limit().Bytes; limit < 1<<30 { // the defaults would take 150 MiB on a leader
		bufferBytes := int(max(limit/32, 4<<20))
		limits.AppendsInFlightBytes = bufferBytes
		limits.RunAheadBytes = bufferBytes
		limits.ValueBacklogBytes = bufferBytes
	}
	guard := &startupGuard{memoryLimits: *m.limits.Load(), log: m.log, loadedPercent: loadedPercent}
	ports.LogFits = guard.logFits
	ports.StateFits = guard.stateFits
	ports.Budget = m.Budget
	ports.CacheBudget = m.CacheBudget
	ports.FreeMemory = m.free
	ports.CheckSnapshotMemory = func(stateBytes int64) error { return checkBothStatesFit(m.limits.Load().hard, stateBytes) }
}

// Refresh rereads the limits, as a container's can change at run time. It also updates Go's soft
// limit. It must not be called concurrently.
func (m *Memory) Refresh() {
	limits := readSystemLimits(m.root).effective(m.configuredLimit)
	prev := m.limits.Swap(&limits)
	if prev != nil && *prev == limits {
		return
	}
	if prev != nil || limits.Bytes != unbounded { // another member of the process may have a limit
		processCollector().setLimit(limits.Bytes)
	}
	if limits.Bytes != unbounded {
		m.log.Info("memory limit in effect: large requests wait for memory", zap.Int64("limit-bytes", limits.Bytes))
	} else if prev != nil {
		m.log.Info("memory limit removed")
	}
}

// Limit returns the process's memory limit.
func (m *Memory) Limit() space.Limit { return m.limits.Load().Limit }

// Fits reports whether bytes more would stay within the limit, as of the last collection.
func (m *Memory) Fits(bytes int64) bool {
	limit := m.Limit().Bytes
	return limit == unbounded || m.used()+bytes <= limit/100*softLimitPercent
}

// InUse returns the live heap as of the last collection, plus the runtime's own memory. Garbage
// does not count: Go collects it before the heap doubles or reaches the limit (Memory.Refresh).
func InUse() int64 {
	samples := []gometrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"},
	}
	gometrics.Read(samples)
	bytes := samples[0].Value.Uint64() + samples[5].Value.Uint64()
	for _, heap := range samples[1:5] {
		bytes -= heap.Value.Uint64()
	}
	return int64(bytes)
}

// maxReleaseBytes is the most memory that is returned to the OS at once. That blocks allocating
// goroutines for some milliseconds.
const maxReleaseBytes = 128 << 20

// free collects garbage in the background, and returns free memory to the OS. A large amount is
// left for the runtime to return gradually, as all goroutines would wait for it. A call during a
// collection causes another, since newly dropped memory may have been live in the first.
func (m *Memory) free() {
	if m.freeRequests.Add(1) > 1 {
		return
	}
	go func() {
		for handled := int32(0); !m.freeRequests.CompareAndSwap(handled, 0); {
			handled = m.freeRequests.Load()
			runtime.GC()
			free := []gometrics.Sample{{Name: "/memory/classes/heap/free:bytes"}}
			gometrics.Read(free)
			if free[0].Value.Uint64() <= maxReleaseBytes {
				debug.FreeOSMemory()
			}
		}
	}()
}
