package values

import (
	"github.com/detcd/detcd/internal/interleave/atomic"
)

// inFlight detects hung reads without a clock or a lock. A read is counted in the current one of
// two generations. The generations swap only once the older one is empty.
type inFlight struct {
	current atomic.Uint32
	reads   [2]atomic.Int64
	// ticks is the age of the older generation. It belongs to the caller of Files.ReadTicks.
	ticks int
}

// begin counts a read. The caller subtracts 1 from the result when the read ends.
func (f *inFlight) begin() *atomic.Int64 {
	count := &f.reads[f.current.Load()]
	count.Add(1)
	return count
}

// ReadTicks returns a lower bound on the age of the oldest read in flight, measured in calls of
// ReadTicks. One goroutine calls it, at a fixed interval.
func (f *Files) ReadTicks() int {
	r := &f.inFlight
	older := 1 - r.current.Load()
	if r.reads[older].Load() > 0 {
		r.ticks++
	} else {
		r.ticks = 0
		r.current.Store(older)
	}
	return r.ticks
}
