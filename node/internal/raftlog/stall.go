package raftlog

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// stall notices a disk that has not finished a write of the log within an election timeout. Such a leader still sends heartbeats, and the others commit without it, so nobody
// would elect another one. But it applies nothing, and answers nobody. So it hands leadership over.
//
// It does so only to a member that has entries durable which this one has not. Where all disks are slow, there is none, and nothing is won by another leader.
type stall struct {
	env *core.Env
	core.NopTask
	writer   *Log
	handOver func(to port.MemberID)
	write    uint64 // the write that was under way at the last tick
	ticks    int    // for which it has been. Ticks, and not the time: a member that was paused has seen only one
}

// StallTask returns the task that detects a stalled disk.
func (w *Log) StallTask() core.Task { return &w.stall }

// Stalled reports whether a write has been in flight for an election timeout.
func (w *Log) Stalled() bool { return w.stall.stalled() }

var (
	markStalledLeader = mark.Rare("a leader whose disk stalls hands leadership over")
	markAllStalled    = mark.Rare("a leader's disk stalls, and nobody has more of the log on a disk")
)

func (s *stall) Tick(port.Instant) {
	if !s.writer.busy || s.writer.writes != s.write {
		if s.stalled() {
			s.env.Log(port.Info, "WAL writes resumed", "after", s.lasts())
		}
		s.write, s.ticks = s.writer.writes, 0
		return
	}
	s.ticks++
	if s.ticks%s.env.Config().ElectionTicks != 0 {
		return
	}
	s.env.Log(port.Warn, "WAL write is stalled; check the disk", "since", s.lasts())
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
	s.handOver(to)
}

// stalled says whether the disk has not finished a write within an election timeout.
func (s *stall) stalled() bool { return s.ticks >= s.env.Config().ElectionTicks }

func (s *stall) lasts() time.Duration { return time.Duration(s.ticks) * s.env.Config().TickInterval }
