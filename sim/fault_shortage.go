package sim

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/prng"
)

// scarceMemory decides in place of the real world whether there is memory for a large read or a new watch. There is, but for some seconds now and then.
type scarceMemory struct {
	short bool
	run   *Run
	// granted says how often each size was taken, and not returned.
	granted map[int64]int
}

var _ call.Memory = (*scarceMemory)(nil)

// Take implements call.Memory.
func (m *scarceMemory) Take(bytes int64) bool {
	if !m.short {
		m.granted[bytes]++
	}
	return !m.short
}

// Return implements call.Memory.
func (m *scarceMemory) Return(bytes int64) {
	if m.granted[bytes]--; m.granted[bytes] < 0 {
		m.run.fail(&Failure{Promise: "a call returns only the memory that it has taken",
			Story: fmt.Sprintf("%d bytes are returned, which no call has", bytes)})
	}
}

// pickMemory makes memory scarce in some runs. What is large there is far smaller than in production.
func (c *Setup) pickMemory() {
	s := prng.New(c.Seed, "scarce memory")
	large, mean := int(s.Between(300, 4000)), s.Duration(5*time.Second, 20*time.Second)
	if s.Permille(150) {
		c.Limits.LargeAnswer, c.Faults["shortage of memory"] = large, mean
	}
}

// shortages have all members short of memory for a while. What is refused then is refused for certain, and nothing else is touched by it.
func (r *Run) shortages(f *strike) bool {
	r.story.say("the members are short of memory")
	r.memory.short = true
	r.faultAfter(f.duration(), r.endShortage)
	return true
}

// watchMemory has members look whether there is memory.
func (r *Run) watchMemory(*fault) {
	r.memory.run, r.memory.granted = r, map[int64]int{}
	r.gate.Memory = &r.memory
}

func (r *Run) endShortage() { r.memory.short = false }
