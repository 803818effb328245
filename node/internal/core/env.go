package core

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/readonly"
	"github.com/detcd/detcd/statemachine"
)

// Env is what all parts of a member share: who it is, its ports, raft and the state machine, what it knows of its term, and the turn that
// runs. A part keeps a pointer to it. It does not know the other parts; the member, which does, sequences them.
type Env struct {
	config Config
	clock  port.Clock
	logger port.Logger
	// follows reports that the member was started as part of a shadow cluster.
	follows bool
	// incarnation tells this run of the member from its earlier ones; it is durable in the log.
	incarnation uint64

	// raft and machine are for reading. What changes them is in writable.go.
	raft      readonly.Raft
	machine   readonly.Machine
	confState *raftpb.ConfState

	standing
	turn

	stopping bool
	failed   error // why the member can't go on; nil while it can
	// halted has all that waits answered when the member can't go on.
	halted func(error)
}

// standing is where a member stands in its cluster, as raft said last.
type standing struct {
	term   uint64
	leader port.MemberID // 0: none known
	role   Role
	// leaderLostAt is when the last known leader was lost.
	leaderLostAt port.Instant
}

// turn is what belongs to the turn that runs.
type turn struct {
	now   port.Instant // the time of this turn, once it was asked for
	begun bool         // now is set
	// outcomes are called when the turn's state is published.
	outcomes []func()
	// wanted: something was asked for since the turn's end began, which takes another turn.
	wanted bool
}

// ID returns this member's id.
func (c *Env) ID() port.MemberID { return c.config.ID }

// Config returns the member's configuration, with its defaults set. Callers must not modify it.
func (c *Env) Config() *Config { return &c.config }

func (c *Env) ElectionTimeout() time.Duration {
	return time.Duration(c.config.ElectionTicks) * c.config.TickInterval
}

// Incarnation returns the number of this run of the member. It is durable in the WAL.
func (c *Env) Incarnation() uint64 { return c.incarnation }

// Raft returns read-only access to Raft.
func (c *Env) Raft() readonly.Raft { return c.raft }

// Machine returns read-only access to the state machine.
func (c *Env) Machine() readonly.Machine { return c.machine }

// ConfState returns the voters and learners as of the last applied entry.
func (c *Env) ConfState() *raftpb.ConfState { return c.confState }

// SoleVoter says whether nobody but this member votes.
func (c *Env) SoleVoter() bool {
	cs := c.confState
	return len(cs.GetVoters()) == 1 && cs.GetVoters()[0] == uint64(c.config.ID) && len(cs.GetVotersOutgoing()) == 0
}

// Alone says whether there is no other member, not even one that learns.
func (c *Env) Alone() bool { return c.SoleVoter() && len(c.confState.GetLearners()) == 0 }

// ShadowPending says that the cluster is to follow another one, and has yet to begin. Nothing may
// change its keys until then.
func (c *Env) ShadowPending() bool {
	return c.follows && c.machine.Phase() == statemachine.NoShadow
}

// Term returns the term as of Raft's last Ready.
func (c *Env) Term() uint64 { return c.term }

// Leader returns the leader as of Raft's last Ready, or 0 if none is known.
func (c *Env) Leader() port.MemberID { return c.leader }

// Role returns this member's role as of Raft's last Ready.
func (c *Env) Role() Role { return c.role }

// LeaderLostAt returns when the last known leader was lost.
func (c *Env) LeaderLostAt() port.Instant { return c.leaderLostAt }

// IsLeader says whether this member leads, as raft said last.
func (c *Env) IsLeader() bool { return c.leader == c.config.ID }

// IsLeaderIn says whether this member leads in that term as far as raft, which may have heard of another leader in this very turn, knows.
func (c *Env) IsLeaderIn(term uint64) bool {
	s := c.raft.BasicStatus()
	return s.RaftState == raft.StateLeader && s.GetTerm() == term
}

// AppliedOwnTerm says whether an entry of the present term is applied. A leader of which that is true has applied all that former leaders had
// committed.
func (c *Env) AppliedOwnTerm() bool {
	_, term := c.machine.Applied()
	return term == c.term
}

// Clock returns the member's clock. Within a turn, use Now for the time.
func (c *Env) Clock() port.Clock { return c.clock }

// Now is the time of this turn.
func (c *Env) Now() port.Instant {
	if !c.turn.begun {
		c.turn.now, c.turn.begun = c.clock.Now(), true
	}
	return c.turn.now
}

// Later has f called at the end of the turn, when its state is published.
func (c *Env) Later(f func()) { c.outcomes = append(c.outcomes, f) }

// RequestTurn schedules another turn right after this one, for work that was queued too late.
func (c *Env) RequestTurn() { c.wanted = true }

// TurnRequested reports whether RequestTurn was called since the end of this turn began.
func (c *Env) TurnRequested() bool { return c.wanted }

// Stopping reports whether a graceful stop has begun.
func (c *Env) Stopping() bool { return c.stopping }

// Err returns the error that halted the member, or nil.
func (c *Env) Err() error { return c.failed }

// Fail stops the member for good: what its disk holds is no longer known.
func (c *Env) Fail(err error) {
	if c.failed != nil {
		return
	}
	what := "stopping the member: its disk failed; repair the disk and restart the member"
	if errors.Is(err, port.ErrNoSpace) {
		what = "stopping the member: its disk is full; free disk space and restart the member. " +
			"No acknowledged write is lost"
	}
	c.Log(port.Error, what, "error", err)
	c.Halt(err)
}

// Halt is the end of a member that can't go on.
func (c *Env) Halt(err error) {
	c.failed = err
	c.halted(err)
}

// Panicf ends the process: an invariant does not hold.
func (c *Env) Panicf(format string, args ...any) {
	panic(fmt.Sprintf("node: member %x, term %d: %s", uint64(c.config.ID), c.term,
		fmt.Sprintf(format, args...)))
}
