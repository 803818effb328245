package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Owner is the event loop's handle on an Env. Components get only the Env, so they cannot change
// the member's term, role or phase.
type Owner struct{ Env }

// NewOwner returns the Owner of a new Env. shadow is set in a shadow cluster. onHalt is called
// when the member halts.
func NewOwner(
	config Config, clock port.Clock, logger port.Logger, shadow bool, onHalt func(error),
) *Owner {
	return &Owner{Env{
		config: config,
		clock:  clock,
		logger: logger,
		shadow: shadow,
		onHalt: onHalt,

		respondedAt: make(map[port.MemberID]int),
	}}
}

// SetIncarnation records the incarnation that the WAL holds.
func (o *Owner) SetIncarnation(incarnation uint64) { o.incarnation = incarnation }

// SetRaft records a newly started Raft node, and its term.
func (o *Owner) SetRaft(n *raft.RawNode) {
	o.raft = RaftOf(n)
	o.term = n.BasicStatus().GetTerm()
}

// SetMachine replaces the state machine.
func (o *Owner) SetMachine(m *statemachine.Machine) { o.machine = MachineOf(m) }

// SetConfState records the voters and learners after a membership change.
func (o *Owner) SetConfState(cs *raftpb.ConfState) { o.confState = cs }

// SetRaftState records the term, leader and role of a Ready.
func (o *Owner) SetRaftState(s RaftState) {
	if o.leader != 0 && s.Leader != o.leader {
		o.leaderLostAt = o.Now()
	}
	o.term = s.Term
	o.leader = s.Leader
	o.role = s.Role
}

// Tick advances the clock by which Successor measures the age of a response.
func (o *Owner) Tick() { o.ticks++ }

// NoteResponse records a follower's response to an append or a heartbeat.
func (o *Owner) NoteResponse(from port.MemberID) { o.respondedAt[from] = o.ticks }

// BeginDrain makes Draining true.
func (o *Owner) BeginDrain() { o.draining = true }

// BeginStop makes Stopping true.
func (o *Owner) BeginStop() { o.stopping = true }

// EndTurn runs the steps that end a turn, then the callbacks queued by Later, which may queue
// further ones.
func (o *Owner) EndTurn(steps func()) {
	o.turnRequested = false
	if o.err == nil {
		steps()
	}
	for len(o.callbacks) > 0 {
		callbacks := o.callbacks
		o.callbacks = nil
		for _, f := range callbacks {
			f()
		}
	}
	if o.turnRequested && o.err == nil {
		o.clock.After(0, func() {}) // the timer causes a turn
	}
	o.turn.nowValid = false
}
