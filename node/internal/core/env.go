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

// Env is the state that all components of a member share: the configuration, clock and logger, Raft
// and the state machine, the term and role, and the current turn. Each component keeps a pointer to
// it. See NewOwner.
type Env struct {
	config Config
	clock  port.Clock
	logger port.Logger
	// follows is set if the member was started as part of a shadow cluster.
	follows bool
	// incarnation counts the starts of this member. It is durable in the WAL.
	incarnation uint64

	raft      readonly.Raft
	machine   readonly.Machine
	confState *raftpb.ConfState

	standing
	turn

	stopping bool
	// failed is the error that halted the member, or nil.
	failed error
	// halted is called by Halt. It fails all pending requests.
	halted func(error)
}

// standing is the member's term, leader and role as of Raft's last Ready.
type standing struct {
	term   uint64
	leader port.MemberID // 0 if none is known
	role   Role
	// leaderLostAt is when the last known leader was lost.
	leaderLostAt port.Instant
}

// turn is the state of the current iteration of the event loop.
type turn struct {
	// now caches the clock. It is valid if begun is set.
	now   port.Instant
	begun bool
	// outcomes are the callbacks that Later has queued.
	outcomes []func()
	// wanted is set if RequestTurn was called since the end of this turn began.
	wanted bool
}

// ID returns this member's id.
func (c *Env) ID() port.MemberID { return c.config.ID }

// Config returns the member's configuration, with its defaults set. Callers must not modify it.
func (c *Env) Config() *Config { return &c.config }

// ElectionTimeout returns the election timeout before randomization.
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

// SoleVoter reports whether this member is the only voter.
func (c *Env) SoleVoter() bool {
	cs := c.confState
	return len(cs.GetVoters()) == 1 && cs.GetVoters()[0] == uint64(c.config.ID) &&
		len(cs.GetVotersOutgoing()) == 0
}

// Alone reports whether this member is the only voter, and there are no learners.
func (c *Env) Alone() bool { return c.SoleVoter() && len(c.confState.GetLearners()) == 0 }

// ShadowPending reports whether the cluster is configured as a shadow, but has not begun to copy
// its source. Its keys must not change until then.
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

// IsLeader reports whether this member is the leader as of Raft's last Ready.
func (c *Env) IsLeader() bool { return c.leader == c.config.ID }

// IsLeaderIn reports whether this member is the leader in the given term. Unlike IsLeader it
// queries Raft, which may have learned of another leader in this turn.
func (c *Env) IsLeaderIn(term uint64) bool {
	s := c.raft.BasicStatus()
	return s.RaftState == raft.StateLeader && s.GetTerm() == term
}

// AppliedOwnTerm reports whether an entry of the current term is applied. If so, a leader has
// applied all entries that earlier leaders committed.
func (c *Env) AppliedOwnTerm() bool {
	_, term := c.machine.Applied()
	return term == c.term
}

// Clock returns the member's clock. Within a turn, use Now for the time.
func (c *Env) Clock() port.Clock { return c.clock }

// Now returns the time of the current turn. Only the first call in a turn reads the clock.
func (c *Env) Now() port.Instant {
	if !c.turn.begun {
		c.turn.now = c.clock.Now()
		c.turn.begun = true
	}
	return c.turn.now
}

// Later queues f to run at the end of the turn, after the turn's state is published.
func (c *Env) Later(f func()) { c.outcomes = append(c.outcomes, f) }

// RequestTurn schedules another turn right after this one, for work that was queued too late.
func (c *Env) RequestTurn() { c.wanted = true }

// TurnRequested reports whether RequestTurn was called since the end of this turn began.
func (c *Env) TurnRequested() bool { return c.wanted }

// Stopping reports whether a graceful stop has begun.
func (c *Env) Stopping() bool { return c.stopping }

// Err returns the error that halted the member, or nil.
func (c *Env) Err() error { return c.failed }

// Fail logs a disk error and halts the member, since the disk's contents are now unknown. It does
// nothing if the member has already halted.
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

// Halt stops the member permanently, and fails its pending requests. err must not be nil.
func (c *Env) Halt(err error) {
	c.failed = err
	c.halted(err)
}

// Panicf reports a violated invariant. The message includes the member's id and term.
func (c *Env) Panicf(format string, args ...any) {
	panic(fmt.Sprintf("node: member %x, term %d: %s", uint64(c.config.ID), c.term,
		fmt.Sprintf(format, args...)))
}
