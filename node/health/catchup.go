package health

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// CatchUpLane times the jobs in which a member reads entries, snapshots and values for its peers.
type CatchUpLane struct {
	port.Lane
	// pending counts the unfinished jobs, and ticks the age of the first. A pause of the whole
	// process is thus no stall.
	pending, ticks int
}

// Run implements port.Lane.
func (l *CatchUpLane) Run(work, done func()) {
	l.pending++
	l.Lane.Run(work, func() {
		l.pending--
		l.ticks = 0
		done()
	})
}

// Ticks returns for how many calls the running job has run. It is called once per tick.
func (l *CatchUpLane) Ticks() int {
	if l.pending > 0 {
		l.ticks++
	}
	return l.ticks
}

// outrun returns the longest Hooks.Outrun of an unhealthy follower. A healthy one may trail the
// entries in memory for ever.
func (m *Monitor) outrun() (longest time.Duration) {
	if !m.env.IsLeader() {
		return 0
	}
	for id, p := range m.members {
		if p.report.cause != Healthy {
			longest = max(longest, m.hooks.Outrun(id))
		}
	}
	return longest
}

// catchUpTimeouts is for how many election timeouts reads may hold a follower back. It is long, as
// a job reads megabytes, and a new leader starts a snapshot transfer over.
const catchUpTimeouts = 10

// catchUpReads is what a member knows of its reads for peers.
type catchUpReads struct {
	// stalled is set while they have held a follower back for catchUpTimeouts.
	stalled bool
	// slowest is the longest job since they first stalled, or 0. Only a leader reads much, so a
	// member remembers it as a follower. Otherwise slow disks would pass leadership around.
	slowest time.Duration
	// stalledAt is when this member's reads, or its leader's, were last stalled.
	stalledAt port.Instant
}

// next returns the state after a tick. job is the age of the running job, and outrun for how long
// reads have not gained on the writes.
func (c catchUpReads) next(now port.Instant, t timing, job, outrun time.Duration) catchUpReads {
	c.stalled = max(job, outrun) >= catchUpTimeouts*t.election
	if c.stalled {
		c.stalledAt = now
	}
	if now.Sub(c.stalledAt) > maxBackoff*t.election {
		c.slowest = 0
	} else if c.stalled || c.slowest > 0 {
		c.slowest = max(c.slowest, job, t.tick)
	}
	return c
}
