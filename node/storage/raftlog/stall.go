package raftlog

import (
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// stallTask measures how long the WAL write in flight has taken, and warns if that is longer than
// an election timeout.
type stallTask struct {
	core.NopTask
	env *core.Env
	log *Log
	// write is the number of the write that was in flight at the last tick.
	write uint64
	// ticks is how long that write has been in flight. It counts ticks rather than time, so that a
	// pause of the whole process counts as one tick.
	ticks int
}

// StallTask returns the task that detects a stalled disk.
func (l *Log) StallTask() core.Task { return &l.stall }

// Stalled reports whether a write has been in flight for an election timeout.
func (l *Log) Stalled() bool { return l.stall.stalled() }

// WriteWait returns how long the write in flight has taken, in whole ticks.
func (l *Log) WriteWait() time.Duration { return l.stall.duration() }

// Tick implements core.Task.
func (s *stallTask) Tick(port.Instant) {
	if !s.log.busy || s.log.writes != s.write {
		if s.stalled() {
			s.env.Log(port.Info, "WAL writes resumed", "after", s.duration())
		}
		s.write = s.log.writes
		s.ticks = 0
		return
	}
	s.ticks++
	if s.ticks%s.env.Config().ElectionTicks == 0 {
		// Diagnostic scripts search for etcd's words.
		s.env.Log(port.Warn, "slow fdatasync: WAL write is stalled; check the disk",
			"since", s.duration())
	}
}

// stalled reports whether a write has been in flight for an election timeout.
func (s *stallTask) stalled() bool { return s.ticks >= s.env.Config().ElectionTicks }

// duration returns how long the write has been in flight.
func (s *stallTask) duration() time.Duration {
	return time.Duration(s.ticks) * s.env.Config().TickInterval
}
