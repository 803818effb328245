package health

import "github.com/detcd/detcd/node/port"

// CatchUpLane wraps the lane on which a member reads entries, snapshots and values for its peers,
// and detects that it hangs. Such a member serves its own clients, so its Verdict stays healthy.
// But as leader it cannot catch up a follower.
//
// All durations are in ticks, so that a pause of the whole process is no stall.
type CatchUpLane struct {
	port.Lane
	// pending counts the unfinished jobs. running is for how long the first of them has run, and
	// idle for how long there has been none.
	pending, running, idle int
	// slowest is the duration of the slowest finished job, and total that of all, with the gaps
	// between them. Both are reset after a long gap.
	slowest, total int
}

// A job may take between this many election timeouts. Jobs read megabytes.
const minStallTimeouts, maxStallTimeouts = 3, 60

// Run implements port.Lane.
func (l *CatchUpLane) Run(work, done func()) {
	l.pending++
	l.total += l.idle
	l.idle = 0
	l.Lane.Run(work, func() {
		l.pending--
		l.slowest = max(l.slowest, l.running)
		l.total += l.running
		l.running = 0
		done()
	})
}

// tick reports whether the lane is stalled. A new leader starts a snapshot transfer over, so the
// limit grows with the time already spent, and with the slowest job. Otherwise members whose disks
// are slow, or pause now and then, would pass leadership around and never finish a catch-up.
func (l *CatchUpLane) tick(electionTicks int) (stalled bool) {
	ceiling := maxStallTimeouts * electionTicks
	limit := min(max(minStallTimeouts*electionTicks, 2*l.slowest), ceiling)
	if l.pending > 0 {
		l.running++
		return l.running > max(limit, min(l.total/4, ceiling))
	}
	l.idle++
	if l.idle > 4*limit {
		*l = CatchUpLane{Lane: l.Lane}
	}
	return false
}
