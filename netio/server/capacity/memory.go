// Package capacity finds out how much memory and how many file descriptors the process may take,
// and shares them out. What a member needs of them, package node/space says.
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
	"github.com/detcd/detcd/node/space"
)

// Memory is how much of it the process may take, and takes.
type Memory struct {
	configuredLimit, configuredBudget int64 // config.Member's MemoryLimit and MemoryBudget
	root                              string
	log                               *zap.Logger
	limits                            atomic.Pointer[memoryLimits] // as of the last look
	// gcLimit is the limit that was set for Go's collector. It belongs to who looks.
	gcLimit      int64
	used         func() int64
	freeRequests atomic.Int32 // see free
}

// softLimitPercent is the percentage of the limit at which Go collects garbage, and that responses may
// fill.
const softLimitPercent = 90

// GroupRoot is where the files of the control groups are looked for. Tests have their own.
var GroupRoot = "/"

// NewMemory has looked at the limits once. limit and budget are config.Member's MemoryLimit and
// MemoryBudget. From now on Go collects garbage before the process comes to its limit.
func NewMemory(limit, budget int64, log *zap.Logger) *Memory {
	m := &Memory{configuredLimit: limit, configuredBudget: budget, root: GroupRoot, log: log, gcLimit: unbounded, used: InUse}
	m.Follow()
	return m
}

// Provide fills in what a member is told of memory, but for Ports.Space. loaded says how many
// percent of its snapshot a start has read.
func (m *Memory) Provide(limits *node.Limits, ports *node.Ports, loadedPercent func() int64) {
	limits.StoreBytes, limits.HistoryBytes = m.Budget(), historyBudget(m.configuredBudget)
	if limit := m.Limit().Bytes; limit < 1<<30 { // the defaults would take 150 MiB on a leader
		part := int(max(limit/32, 4<<20))
		limits.AppendsUnderWayBytes, limits.RunAheadBytes, limits.SwampedBytes = part, part, part
	}
	guard := &startupGuard{memoryLimits: *m.limits.Load(), log: m.log, loadedPercent: loadedPercent}
	ports.LogFits, ports.StateFits, ports.Budget, ports.FreeMemory = guard.logFits, guard.stateFits, m.Budget, m.free
	ports.BothFit = func(stateBytes int64) error { return checkBothStatesFit(m.limits.Load().hard, stateBytes) }
}

// Follow reads the limits again, as those of a container can change while it runs. Unless somebody
// else has set Go's limit, it has Go collect garbage in time: else garbage alone could reach the
// limit. It is for one goroutine at a time.
func (m *Memory) Follow() {
	b := readSystemLimits(m.root).effective(m.configuredLimit)
	prev := m.limits.Swap(&b)
	if prev != nil && *prev == b {
		return
	}
	if debug.SetMemoryLimit(-1) == m.gcLimit {
		if m.gcLimit = b.Bytes; b.Bytes != unbounded {
			m.gcLimit = b.Bytes / 100 * softLimitPercent
		}
		debug.SetMemoryLimit(m.gcLimit)
	}
	if b.Bytes != unbounded {
		m.log.Info("memory limit in effect: large requests wait for memory", zap.Int64("limit-bytes", b.Bytes))
	} else if prev != nil {
		m.log.Info("memory limit removed")
	}
}

// Limit is what the process may take.
func (m *Memory) Limit() space.Limit { return m.limits.Load().Limit }

// Fits reports whether so many more bytes stay within the limit, as of the last collection.
func (m *Memory) Fits(bytes int64) bool {
	limit := m.Limit().Bytes
	return limit == unbounded || m.used()+bytes <= limit/100*softLimitPercent
}

// InUse is what the process needs: what was still in use as Go last looked for garbage, and what Go itself takes. Garbage does not count, since it goes before the limit is reached. Go
// looks again before the process has grown to twice the size, or to the limit (Memory.Follow).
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

// maxReleaseBytes is how many bytes Go may give back to the system at once. Other goroutines that want memory
// wait meanwhile: some milliseconds for so much.
const maxReleaseBytes = 128 << 20

// free has Go find out what it does not use any more, beside other work, and give that back to the
// system. Much goes little by little: all at once, every goroutine would wait for it. Who is asked while
// that goes on begins again: what was given up since may have been in use as Go looked.
func (m *Memory) free() {
	if m.freeRequests.Add(1) > 1 {
		return
	}
	go func() {
		for handled := int32(0); !m.freeRequests.CompareAndSwap(handled, 0); {
			handled = m.freeRequests.Load()
			runtime.GC()
			free := []gometrics.Sample{{Name: "/memory/classes/heap/free:bytes"}}
			if gometrics.Read(free); free[0].Value.Uint64() <= maxReleaseBytes {
				debug.FreeOSMemory()
			}
		}
	}()
}
