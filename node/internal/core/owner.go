package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/readonly"
	"github.com/detcd/detcd/statemachine"
)

// Owner is the event loop's handle on an Env. Components get only the Env, so they cannot change
// the member's term, role or phase.
type Owner struct{ Env }

// NewOwner returns the Owner of a new Env. follows is set in a shadow cluster. halted is called
// when the member halts.
func NewOwner(
	config Config, clock port.Clock, logger port.Logger, follows bool, halted func(error),
) *Owner {
	return &Owner{Env{
		config:  config,
		clock:   clock,
		logger:  logger,
		follows: follows,
		halted:  halted,
	}}
}

// SetIncarnation records the incarnation that the WAL holds.
func (o *Owner) SetIncarnation(incarnation uint64) { o.incarnation = incarnation }

// SetRaft records a newly started Raft node, and its term.
func (o *Owner) SetRaft(n *raft.RawNode) {
	o.raft = readonly.RaftOf(n)
	o.term = n.BasicStatus().GetTerm()
}

// SetMachine replaces the state machine.
func (o *Owner) SetMachine(m *statemachine.Machine) { o.machine = readonly.MachineOf(m) }

// SetConfState records the voters and learners after a membership change.
func (o *Owner) SetConfState(cs *raftpb.ConfState) { o.confState = cs }

// SetStanding records the term, leader and role of a Ready.
func (o *Owner) SetStanding(s Standing) {
	if o.leader != 0 && s.Leader != o.leader {
		o.leaderLostAt = o.Now()
	}
	o.term = s.Term
	o.leader = s.Leader
	o.role = s.Role
}

// BeginStop makes Stopping true.
func (o *Owner) BeginStop() { o.stopping = true }

// EndTurn runs the steps that end a turn, then the callbacks queued by Later, which may queue
// further ones.
func (o *Owner) EndTurn(steps func()) {
	o.wanted = false
	if o.failed == nil {
		steps()
	}
	for len(o.outcomes) > 0 {
		outcomes := o.outcomes
		o.outcomes = nil
		for _, f := range outcomes {
			f()
		}
	}
	if o.wanted && o.failed == nil {
		o.clock.After(0, func() {}) // the timer causes a turn
	}
	o.turn.begun = false
}
