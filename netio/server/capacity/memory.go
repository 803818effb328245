// Package capacity finds out how much memory and how many file descriptors the process may take,
// and shares them out. What a member needs of them, package node/space says.
//
// Concurrency: any goroutine may call any method, unless its comment says otherwise.
package capacity

import (
	"runtime"
	"runtime/debug"
	gometrics "runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/space"
)

// Memory is how much of it the process may take, and takes.
type Memory struct {
	asked, budget int64 // config.Member's MemoryLimit and MemoryBudget
	root          string
	log           *zap.Logger
	bounds        atomic.Pointer[bounds] // as of the last look
	// toldGo is the limit that was set for Go's collector. It belongs to who looks.
	toldGo  int64
	used    func() int64
	freeing atomic.Int32 // see free

	mu sync.Mutex
	// grants may not be in used yet. The oldest is first; taken is their sum.
	grants []grant
	taken  int64
	now    func() time.Time
}

type grant struct {
	bytes int64
	at    time.Time
}

var _ call.Memory = (*Memory)(nil)

const (
	// memoryKept is the part of the limit, in hundredths, that answers may fill. The rest is for what every member has to go on doing.
	memoryKept = 90
	// settleWithin is how long what was granted may take until it is in use.
	settleWithin = time.Second
	// answerCopies is how often the bytes of an answer are in memory: as it is put together, and on its way out.
	answerCopies = 2
)

// GroupRoot is where the files of the control groups are looked for. Tests have their own.
var GroupRoot = "/"

// NewMemory has looked at the limits once. limit and budget are config.Member's MemoryLimit and
// MemoryBudget. From now on Go collects garbage before the process comes to its limit.
func NewMemory(limit, budget int64, log *zap.Logger) *Memory {
	m := &Memory{asked: limit, budget: budget, root: GroupRoot, log: log, toldGo: unbounded, used: InUse, now: time.Now}
	m.Follow()
	return m
}

// Provide fills in what a member is told of memory, but for Ports.Space. loaded says how many
// percent of its snapshot a start has read.
func (m *Memory) Provide(limits *node.Limits, ports *node.Ports, loaded func() int64) {
	limits.StoreBytes, limits.HistoryBytes = m.Budget(), historyBudget(m.budget)
	fit := &fitting{bounds: *m.bounds.Load(), log: m.log, loaded: loaded}
	ports.LogFits, ports.StateFits, ports.Budget, ports.FreeMemory = fit.logFits, fit.stateFits, m.Budget, m.free
	ports.BothFit = func(states int64) error { return holdsBoth(m.bounds.Load().hard, states) }
}

// Follow reads the limits again, as those of a container can change while it runs. Unless somebody
// else has set Go's limit, it has Go collect garbage in time: else garbage alone could reach the
// limit. It is for one goroutine at a time.
func (m *Memory) Follow() {
	b := lookAround(m.root).bounds(m.asked)
	was := m.bounds.Swap(&b)
	if was != nil && *was == b {
		return
	}
	if debug.SetMemoryLimit(-1) == m.toldGo {
		if m.toldGo = b.Bytes; b.Bytes != unbounded {
			m.toldGo = b.Bytes / 100 * memoryKept
		}
		debug.SetMemoryLimit(m.toldGo)
	}
	if b.Bytes != unbounded {
		m.log.Info("memory limit in effect: large reads and new watches are rejected near the limit", zap.Int64("limit-bytes", b.Bytes))
	} else if was != nil {
		m.log.Info("memory limit removed")
	}
}

// Limit is what the process may take.
func (m *Memory) Limit() space.Limit { return m.bounds.Load().Limit }

// Take implements call.Memory. Where nothing bounds the memory, there is always enough.
func (m *Memory) Take(bytes int64) bool {
	limit := m.Limit().Bytes
	if limit == unbounded {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	for len(m.grants) > 0 && now.Sub(m.grants[0].at) > settleWithin {
		m.taken, m.grants = m.taken-m.grants[0].bytes, m.grants[1:]
	}
	if m.used()+answerCopies*(m.taken+bytes) > limit/100*memoryKept {
		return false
	}
	m.taken, m.grants = m.taken+bytes, append(m.grants, grant{bytes, now})
	return true
}

// Return implements call.Memory. Grants of one size are as good as each other. One that has settled
// is not there any more.
func (m *Memory) Return(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.grants, func(g grant) bool { return g.bytes == bytes }); i >= 0 {
		m.taken, m.grants = m.taken-bytes, slices.Delete(m.grants, i, i+1)
	}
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

// givenAtOnce is how many bytes Go may give back to the system at once. Other goroutines that want memory
// wait meanwhile: some milliseconds for so much.
const givenAtOnce = 128 << 20

// free has Go find out what it does not use any more, beside other work, and give that back to the
// system. Much goes little by little: all at once, every goroutine would wait for it. Who is asked while
// that goes on begins again: what was given up since may have been in use as Go looked.
func (m *Memory) free() {
	if m.freeing.Add(1) > 1 {
		return
	}
	go func() {
		for asked := int32(0); !m.freeing.CompareAndSwap(asked, 0); {
			asked = m.freeing.Load()
			runtime.GC()
			free := []gometrics.Sample{{Name: "/memory/classes/heap/free:bytes"}}
			if gometrics.Read(free); free[0].Value.Uint64() <= givenAtOnce {
				debug.FreeOSMemory()
			}
		}
	}()
}
