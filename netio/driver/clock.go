package driver

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// clock is the monotonic clock, read once per turn, and a heap of the member's timers. Only the
// event loop uses it, and before that the goroutine that opens the member.
type clock struct {
	origin  time.Time
	now     port.Instant
	started bool // turns have begun
	timers  []timer
	// sequence makes timers of the same instant fire in the order they were set.
	sequence uint64
	// wakeTimer is the only runtime timer. If armed, it fires at wakeAt.
	wakeTimer *time.Timer
	armed     bool
	wakeAt    port.Instant
}

type timer struct {
	deadline port.Instant
	sequence uint64
	fn       func()
}

var _ port.Clock = (*clock)(nil)

func (c *clock) init() {
	c.origin = time.Now()
	c.wakeTimer = time.NewTimer(time.Hour)
	c.wakeTimer.Stop()
}

// Now implements port.Clock. Opening the member is one long turn, so until then it reads the clock
// each time.
func (c *clock) Now() port.Instant {
	if !c.started {
		return c.read()
	}
	return c.now
}

// After implements port.Clock.
func (c *clock) After(d time.Duration, fn func()) {
	c.sequence++
	c.timers = append(c.timers, timer{deadline: c.Now().Add(d), sequence: c.sequence, fn: fn})
	c.siftUp(len(c.timers) - 1)
}

// read reads the system clock. Time in machine suspend may not count.
func (c *clock) read() port.Instant { return port.Instant(time.Since(c.origin)) }

func (c *clock) beginTurn() {
	c.started = true
	c.now = c.read()
}

// fire runs the timers that are due at the turn's time, and returns their number. Timers set
// meanwhile wait for another turn.
func (c *clock) fire() int {
	n := 0
	for lastSequence := c.sequence; len(c.timers) > 0 && c.timers[0].deadline <= c.now && c.timers[0].sequence <= lastSequence; n++ {
		fn := c.timers[0].fn
		c.pop()
		fn()
	}
	return n
}

// overdue returns how late the first timer is at the turn's time.
func (c *clock) overdue() time.Duration {
	if len(c.timers) == 0 {
		return 0
	}
	return max(c.now.Sub(c.timers[0].deadline), 0)
}

// untilNext returns the time until the next timer, if there is one.
func (c *clock) untilNext() (time.Duration, bool) {
	if len(c.timers) == 0 {
		return 0, false
	}
	return c.timers[0].deadline.Sub(c.read()), true
}

// armWakeTimer returns a channel that delivers within d. An earlier deadline is kept, so a loop
// that wakes often between ticks does not touch the runtime's timers.
func (c *clock) armWakeTimer(d time.Duration) <-chan time.Time {
	deadline := c.timers[0].deadline
	if !c.armed || c.wakeAt > deadline {
		c.wakeTimer.Reset(d)
		c.armed = true
		c.wakeAt = deadline
	}
	return c.wakeTimer.C
}

// disarm records that the loop no longer waits on wakeTimer, which may still fire. The next timer
// must rearm it.
func (c *clock) disarm() { c.armed = false }

// needsRearm reports whether wakeTimer would miss a timer.
func (c *clock) needsRearm() bool {
	return len(c.timers) > 0 && (!c.armed || c.timers[0].deadline < c.wakeAt)
}

// markFired records that wakeTimer has fired.
func (c *clock) markFired() { c.armed = false }

func (c *clock) less(i, j int) bool {
	a, b := &c.timers[i], &c.timers[j]
	return a.deadline < b.deadline || a.deadline == b.deadline && a.sequence < b.sequence
}

func (c *clock) siftUp(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if !c.less(i, parent) {
			return
		}
		c.timers[i], c.timers[parent] = c.timers[parent], c.timers[i]
		i = parent
	}
}

func (c *clock) pop() {
	last := len(c.timers) - 1
	c.timers[0] = c.timers[last]
	c.timers[last] = timer{}
	c.timers = c.timers[:last]
	for i := 0; ; {
		smallest := i
		for child := 2*i + 1; child <= 2*i+2 && child < last; child++ {
			if c.less(child, smallest) {
				smallest = child
			}
		}
		if smallest == i {
			return
		}
		c.timers[i], c.timers[smallest] = c.timers[smallest], c.timers[i]
		i = smallest
	}
}
