package server

import (
	"runtime"
	"runtime/debug"
	gometrics "runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/call"
)

// memory is how much of it the process may take, and takes.
type memory struct {
	asked  int64 // Config.MemoryLimit
	around func() surroundings
	bounds atomic.Pointer[bounds] // as of the last look
	// toldGo is the limit that was set for Go's collector. It belongs to who looks.
	toldGo int64
	used   func() int64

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

var _ call.Memory = (*memory)(nil)

const (
	// memoryKept is the part of the limit, in hundredths, that answers may fill. The rest is for what every member has to go on doing.
	memoryKept = 90
	// settleWithin is how long what was granted may take until it is in use.
	settleWithin = time.Second
	// answerCopies is how often the bytes of an answer are in memory: as it is put together, and on its way out.
	answerCopies = 2
)

// groupRoot is where the files of the control groups are looked for. Tests have their own.
var groupRoot = "/"

// limitEvery is the time between two looks at the limit: a container's can change while it runs.
const limitEvery = time.Second

// newMemory has looked at the limits once. asked is Config.MemoryLimit.
func newMemory(asked int64) *memory {
	root := groupRoot
	m := &memory{asked: asked, toldGo: unbounded, used: inUse, now: time.Now}
	m.around = func() surroundings { return lookAround(root) }
	m.look()
	return m
}

// BoundMemory has a tool collect its garbage before it comes to the limit of its container.
func BoundMemory() { newMemory(0) }

// look reads the limits, and says whether they have changed. Unless somebody else has set Go's limit,
// it has Go collect garbage in time: else garbage alone could reach the limit.
func (m *memory) look() (changed bool) {
	b := m.around().bounds(m.asked)
	if was := m.bounds.Swap(&b); was != nil && *was == b {
		return false
	}
	if debug.SetMemoryLimit(-1) == m.toldGo {
		if m.toldGo = b.Bytes; b.Bytes != unbounded {
			m.toldGo = b.Bytes / 100 * memoryKept
		}
		debug.SetMemoryLimit(m.toldGo)
	}
	return true
}

// limit is how many bytes the process may take, or unbounded.
func (m *memory) limit() int64 { return m.bounds.Load().Bytes }

// lookAtLimit follows the limit while the member runs.
func (s *Server) lookAtLimit() {
	if !s.memory.look() {
		return
	}
	if s.sayLimit(); s.memory.limit() == unbounded {
		s.log.Info("memory is not bounded any more")
	}
}

// sayLimit logs the limit, if there is one.
func (s *Server) sayLimit() {
	if limit := s.memory.limit(); limit != unbounded {
		s.log.Info("memory is bounded: large reads and new watches are refused near the limit", zap.Int64("limit-bytes", limit))
	}
}

// Take implements call.Memory. Where nothing bounds the memory, there is always enough.
func (m *memory) Take(bytes int64) bool {
	limit := m.limit()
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
func (m *memory) Return(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.grants, func(g grant) bool { return g.bytes == bytes }); i >= 0 {
		m.taken, m.grants = m.taken-bytes, slices.Delete(m.grants, i, i+1)
	}
}

// inUse is what the process needs: what was still in use as Go last looked for garbage, and what Go itself takes. Garbage does not count, since it goes before the limit is reached. Go
// looks again before the process has grown to twice the size, or to the limit (memory.look).
func inUse() int64 {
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

// HasLargeValues says whether there are values that are in files, or will be soon. The server must be
// ready.
func (s *Server) HasLargeValues() bool {
	v := s.driver.View()
	defer v.Release()
	return v.HasLarge()
}

// givenAtOnce is how many bytes Go may give back to the system at once. Other goroutines that want memory
// wait meanwhile: some milliseconds for so much.
const givenAtOnce = 128 << 20

// freeMemory has Go find out what it does not use any more, beside other work, and give that back to the
// system. Much goes little by little: all at once, every goroutine would wait for it. Who is asked while
// that goes on begins again: what was given up since may have been in use as Go looked.
func (s *Server) freeMemory() {
	if s.freeing.Add(1) > 1 {
		return
	}
	go func() {
		for asked := int32(0); !s.freeing.CompareAndSwap(asked, 0); {
			asked = s.freeing.Load()
			runtime.GC()
			free := []gometrics.Sample{{Name: "/memory/classes/heap/free:bytes"}}
			if gometrics.Read(free); free[0].Value.Uint64() <= givenAtOnce {
				debug.FreeOSMemory()
			}
		}
	}()
}
