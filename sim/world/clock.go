package world

import (
	"math/bits"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Clock is the monotonic clock of one process. It has its own rate and origin.
type Clock struct {
	host      *Host
	epoch     uint32
	origin    int64 // the clock's reading at startedAt
	startedAt int64 // in true time
	suspended int64 // total time suspended since startedAt
}

func newClock(h *Host) *Clock {
	return &Clock{host: h, epoch: h.epoch, origin: h.rng.Between(0, int64(1000*time.Hour)), startedAt: h.w.now}
}

const million = 1_000_000

// Now returns the clock's reading.
func (c *Clock) Now() port.Instant {
	passed := c.host.w.now - c.startedAt - c.suspended
	gained := passed/million*c.host.drift + passed%million*c.host.drift/million // avoids overflow
	return port.Instant(c.origin + passed + gained)
}

// Drift returns how many microseconds per second the host's clock gains.
func (h *Host) Drift() int64 { return h.drift }

// SetDrift changes the drift. The clock does not jump, and pending timers are not affected.
func (h *Host) SetDrift(drift int64) {
	if c := h.clock; c != nil {
		c.origin = int64(c.Now())
		c.startedAt = h.w.now
		c.suspended = 0
	}
	h.drift = drift
}

// Punctual makes timers fire exactly on time, as without drift, and turns off disk latency spikes.
// It is for tests that need exact times.
func (w *World) Punctual() {
	w.punctual = true
	w.steadyDisks = true
}

// After calls fn when the clock has advanced by d, or slightly later, like a real timer.
func (c *Clock) After(d time.Duration, fn func()) {
	h := c.host
	if h.epoch != c.epoch {
		return
	}
	d = max(d, 0)
	if h.w.punctual {
		h.Do(d, Timer, fn)
		return
	}
	// Convert d to true time. Round up, so that a timer never fires early.
	wait := mulDiv(int64(d), million, million+h.drift) + 1
	late := h.w.SourceAt(h.rng, 1<<16|uint64(h.index)).Between(0, int64(200*time.Microsecond))
	h.w.schedule(h.w.now+wait+late, event{kind: Timer, host: h, epoch: c.epoch, fn: fn})
}

// mulDiv returns x*num/den, truncated, without intermediate overflow. den must be positive.
func mulDiv(x, num, den int64) int64 {
	neg := (x < 0) != (num < 0)
	hi, lo := bits.Mul64(abs(x), abs(num))
	q, _ := bits.Div64(hi, lo, uint64(den))
	if neg {
		return -int64(q)
	}
	return int64(q)
}

func abs(x int64) uint64 {
	if x < 0 {
		return uint64(-x)
	}
	return uint64(x)
}
