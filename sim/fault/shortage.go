package fault

import "github.com/detcd/detcd/node/call"

// scarceMemory decides in place of the real world whether there is memory for a large read or a new watch. There is, but for some seconds now and then.
type scarceMemory struct {
	run *Injector
	// granted says how often each size was taken, and not returned.
	granted map[int64]int
}

var _ call.Memory = (*scarceMemory)(nil)

// Take implements call.Memory.
func (m *scarceMemory) Take(bytes int64) bool {
	if !m.run.clients.MemoryShort {
		m.granted[bytes]++
	}
	return !m.run.clients.MemoryShort
}

// Return implements call.Memory.
func (m *scarceMemory) Return(bytes int64) {
	if m.granted[bytes]--; m.granted[bytes] < 0 {
		m.run.Failf("a call returns only the memory that it has taken", "%d bytes are returned, which no call has", bytes)
	}
}

// newShortages has all members short of memory for a while. What is refused then is refused for
// certain, and nothing else is touched by it.
func newShortages(r *Injector) actions {
	r.clients.Gate.Memory = &scarceMemory{run: r, granted: map[int64]int{}}
	end := func() { r.clients.MemoryShort = false }
	return actions{mend: end, strike: func(f *strike) bool {
		r.Story.Highlight("all members are short of memory")
		r.clients.MemoryShort = true
		r.After(f.duration(), end)
		return true
	}}
}
