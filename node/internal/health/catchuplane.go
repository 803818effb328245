package health

import "github.com/detcd/detcd/node/port"

// CatchUpLane wraps the lane on which a member reads entries, snapshots and values for its peers.
// If it hangs, the member still serves its own clients, but as leader cannot catch up a follower.
type CatchUpLane struct {
	port.Lane
	// pending counts the unfinished jobs, and running the ticks since the first of them began. A
	// pause of the whole process is thus no stall.
	pending, running int
}

// catchUpTimeouts is for how many election timeouts a job may run. Jobs read megabytes.
const catchUpTimeouts = 10

// Run implements port.Lane.
func (l *CatchUpLane) Run(work, done func()) {
	l.pending++
	l.Lane.Run(work, func() {
		l.pending--
		l.running = 0
		done()
	})
}
