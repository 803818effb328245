package core

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Env is the state that all components of a member share: the configuration, clock and logger, Raft
// and the state machine, the term and role, and the current turn. Each component keeps a pointer to
// it. See NewOwner.
type Env struct {
	config Config
	clock  port.Clock
	logger port.Logger
	// shadow is set if the member was started as part of a shadow cluster.
	shadow bool
	// incarnation counts the starts of this member. It is durable in the WAL.
	incarnation uint64

	raft      Raft
	machine   Machine
	confState *raftpb.ConfState

	raftState
	turn

	// respondedAt has the value of ticks at each peer's last response to this member as leader. It
	// is never iterated.
	respondedAt map[port.MemberID]int
	ticks       int

	draining, stopping bool
	// err is the error that halted the member, or nil.
	err error
	// onHalt is called by Halt. It fails all pending requests.
	onHalt func(error)
}

// raftState is the member's term, leader and role as of Raft's last Ready.
type raftState struct {
	term   uint64
	leader port.MemberID // 0 if none is known
	role   Role
	// leaderLostAt is when the last known leader was lost.
	leaderLostAt port.Instant
}

// turn is the state of the current iteration of the event loop.
type turn struct {
	// now caches the clock. It is valid if nowValid is set.
	now      port.Instant
	nowValid bool
	// callbacks are the functions that AfterTurn has queued.
	callbacks []func()
	// turnRequested is set if RequestTurn was called since the end of this turn began.
	turnRequested bool
}

// ID returns this member's id.
func (e *Env) ID() port.MemberID { return e.config.ID }

// Config returns the member's configuration, with its defaults set. Callers must not modify it.
func (e *Env) Config() *Config { return &e.config }

// ElectionTimeout returns the election timeout before randomization.
func (e *Env) ElectionTimeout() time.Duration {
	return time.Duration(e.config.ElectionTicks) * e.config.TickInterval
}

// Incarnation returns the number of this run of the member. It is durable in the WAL.
func (e *Env) Incarnation() uint64 { return e.incarnation }

// Raft returns read-only access to Raft.
func (e *Env) Raft() Raft { return e.raft }

// Machine returns read-only access to the state machine.
func (e *Env) Machine() Machine { return e.machine }

// ConfState returns the voters and learners as of the last applied entry.
func (e *Env) ConfState() *raftpb.ConfState { return e.confState }

// SoleVoter reports whether this member is the only voter.
func (e *Env) SoleVoter() bool {
	cs := e.confState
	return len(cs.GetVoters()) == 1 && cs.GetVoters()[0] == uint64(e.config.ID) &&
		len(cs.GetVotersOutgoing()) == 0
}

// SoleMember reports whether this member is the only voter, and there are no learners.
func (e *Env) SoleMember() bool { return e.SoleVoter() && len(e.confState.GetLearners()) == 0 }

// ShadowPending reports whether the cluster is configured as a shadow, but has not begun to copy
// its source. Its keys must not change until then.
func (e *Env) ShadowPending() bool {
	return e.shadow && e.machine.Phase() == logentry.NoShadow
}

// Term returns the term as of Raft's last Ready.
func (e *Env) Term() uint64 { return e.term }

// Leader returns the leader as of Raft's last Ready, or 0 if none is known.
func (e *Env) Leader() port.MemberID { return e.leader }

// Role returns this member's role as of Raft's last Ready.
func (e *Env) Role() Role { return e.role }

// LeaderLostAt returns when the last known leader was lost.
func (e *Env) LeaderLostAt() port.Instant { return e.leaderLostAt }

// IsLeader reports whether this member is the leader as of Raft's last Ready.
func (e *Env) IsLeader() bool { return e.leader == e.config.ID }

// IsLeaderIn reports whether this member is the leader in the given term. Unlike IsLeader it
// queries Raft, which may have learned of another leader in this turn.
func (e *Env) IsLeaderIn(term uint64) bool {
	s := e.raft.BasicStatus()
	return s.RaftState == raft.StateLeader && s.GetTerm() == term
}

// AppliedOwnTerm reports whether an entry of the current term is applied. If so, a leader has
// applied all entries that earlier leaders committed.
func (e *Env) AppliedOwnTerm() bool {
	_, term := e.machine.Applied()
	return term == e.term
}

// Clock returns the member's clock. Within a turn, use Now for the time.
func (e *Env) Clock() port.Clock { return e.clock }

// Now returns the time of the current turn. Only the first call in a turn reads the clock.
func (e *Env) Now() port.Instant {
	if !e.turn.nowValid {
		e.turn.now = e.clock.Now()
		e.turn.nowValid = true
	}
	return e.turn.now
}

// AfterTurn queues f to run at the end of the turn, after the turn's state is published.
func (e *Env) AfterTurn(f func()) { e.callbacks = append(e.callbacks, f) }

// RequestTurn schedules another turn right after this one, for work that was queued too late.
func (e *Env) RequestTurn() { e.turnRequested = true }

// TurnRequested reports whether RequestTurn was called since the end of this turn began.
func (e *Env) TurnRequested() bool { return e.turnRequested }

// Draining reports whether the member accepts no new clients, as it stops or is about to.
func (e *Env) Draining() bool { return e.draining || e.stopping }

// Stopping reports whether a graceful stop has begun.
func (e *Env) Stopping() bool { return e.stopping }

// Err returns the error that halted the member, or nil.
func (e *Env) Err() error { return e.err }

// Fail logs a disk error and halts the member, since the disk's contents are now unknown. It does
// nothing if the member has already halted.
func (e *Env) Fail(err error) {
	if e.err != nil {
		return
	}
	msg := "stopping the member: its disk failed; repair the disk and restart the member"
	if errors.Is(err, port.ErrNoSpace) {
		msg = "stopping the member: its disk is full; free disk space and restart the member. " +
			"No acknowledged write is lost"
	}
	e.Log(port.Error, msg, "error", err)
	e.Halt(err)
}

// Halt stops the member permanently, and fails its pending requests. err must not be nil. Only the
// first call counts: the callback of a failed request may call Halt again.
func (e *Env) Halt(err error) {
	if e.err != nil {
		return
	}
	e.err = err
	e.onHalt(err)
}

// Panicf reports a violated invariant. The message includes the member's id and term.
func (e *Env) Panicf(format string, args ...any) {
	panic(fmt.Sprintf("node: member %x, term %d: %s", uint64(e.config.ID), e.term,
		fmt.Sprintf(format, args...)))
}
