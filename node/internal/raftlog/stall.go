package raftlog

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// stallTask detects a WAL write that takes longer than an election timeout. A leader
// with such a disk still sends heartbeats, and its followers commit without it, so no election
// starts. But it stops applying entries and answering clients. It therefore transfers leadership.
//
// The target must have durable entries that this member lacks. If all disks are slow, there is no
// such member, and a new leader would not help.
type stallTask struct {
	core.NopTask
	env                *core.Env
	log                *Log
	transferLeadership func(to port.MemberID)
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

var (
	markStalledLeader = mark.Rare("a leader whose disk stalls hands leadership over")
	markAllStalled    = mark.Rare("a leader's disk stalls, and nobody has more of the log on " +
		"a disk")
)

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
	if s.ticks%s.env.Config().ElectionTicks != 0 {
		return
	}
	s.env.Log(port.Warn, "WAL write is stalled; check the disk", "since", s.duration())
	if s.env.Role() != core.Leader || s.env.Stopping() {
		return
	}
	to := s.env.Successor(s.env.MatchIndex(s.env.ID()) + 1)
	if to == 0 {
		markAllStalled.Hit()
		return
	}
	markStalledLeader.Hit()
	s.env.Log(port.Warn, "transferring leadership because a WAL write is stalled", "to", to)
	s.transferLeadership(to)
}

// stalled reports whether a write has been in flight for an election timeout.
func (s *stallTask) stalled() bool { return s.ticks >= s.env.Config().ElectionTicks }

// duration returns how long the write has been in flight.
func (s *stallTask) duration() time.Duration {
	return time.Duration(s.ticks) * s.env.Config().TickInterval
}
