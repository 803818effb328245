package world

import (
	"math/bits"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Clock is a host's monotonic clock in one life: it has a rate and an origin of its own.
type Clock struct {
	host      *Host
	epoch     uint32
	origin    int64 // what it showed when the life began
	startedAt int64 // true time of that
	suspended int64 // for how long it has stood still since
}

func newClock(h *Host) *Clock {
	return &Clock{host: h, epoch: h.epoch, origin: h.rng.Between(0, int64(1000*time.Hour)), startedAt: h.w.now}
}

const million = 1_000_000

// Now returns what the clock shows.
func (c *Clock) Now() port.Instant {
	passed := c.host.w.now - c.startedAt - c.suspended
	gained := passed/million*c.host.drift + passed%million*c.host.drift/million // without overflow
	return port.Instant(c.origin + passed + gained)
}

// Drift is how many microseconds a second the host's clock gains.
func (h *Host) Drift() int64 { return h.drift }

// SetDrift changes that from now on. The clock does not jump, and timers that are set stay as they
// are.
func (h *Host) SetDrift(drift int64) {
	if c := h.clock; c != nil {
		c.origin, c.startedAt, c.suspended = int64(c.Now()), h.w.now, 0
	}
	h.drift = drift
}

// Punctual is for tests that count on exact times. Timers come to the nanosecond, as on a clock
// without drift, and disks are steady.
func (w *World) Punctual() { w.punctual, w.steadyDisks = true, true }

// After has fn called when the clock has gone on by d, or a little later, as real timers are.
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
	// The least true time in which the clock gains d. Rounded up: a timer never comes early.
	wait := mulDiv(int64(d), million, million+h.drift) + 1
	late := h.w.PlaceOf(h.rng, 1<<16|uint64(h.index)).Between(0, int64(200*time.Microsecond))
	h.w.schedule(h.w.now+wait+late, event{kind: Timer, host: h, epoch: c.epoch, fn: fn})
}

// mulDiv returns x*num/den without overflow in between, rounded to zero. den must be positive.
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
