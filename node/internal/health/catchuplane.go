package health

import "github.com/detcd/detcd/node/port"

// CatchUpLane wraps the lane on which a member reads entries, snapshots and values for its peers,
// and detects that it hangs. Such a member serves its own clients, so its Verdict stays healthy.
// But as leader it cannot catch up a follower.
//
// It counts ticks instead of time, so that a pause of the whole process is no stall.
type CatchUpLane struct {
	port.Lane
	// pending counts the unfinished jobs, and ticks is for how long the first of them has run.
	pending, ticks int
	// slowest is the duration of the slowest recent job, and slowestAge the ticks since it ended.
	slowest, slowestAge int
}

// Durations in election timeouts.
const (
	// stallTimeouts is generous, as these reads are large and run at a low priority.
	stallTimeouts = 3
	// slowestTimeouts is for how long a slow job is remembered.
	slowestTimeouts = 300
)

// Run implements port.Lane.
func (l *CatchUpLane) Run(work, done func()) {
	l.pending++
	l.Lane.Run(work, func() {
		if l.ticks >= l.slowest {
			l.slowest = l.ticks
			l.slowestAge = 0
		}
		l.pending--
		l.ticks = 0
		done()
	})
}

// tick reports whether the lane is stalled. A job may take twice as long as a recent one. Otherwise
// members with equally slow disks would pass leadership around, and none would finish a catch-up.
func (l *CatchUpLane) tick(electionTicks int) (stalled bool) {
	if l.pending > 0 {
		l.ticks++
	}
	l.slowestAge++
	if l.slowestAge > slowestTimeouts*electionTicks {
		l.slowest = 0
	}
	return l.ticks > max(stallTimeouts*electionTicks, 2*l.slowest)
}
