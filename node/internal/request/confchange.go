package request

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// This file is how changes of the members come into a leader's log: one at a time.
//
// Two configurations that follow each other have a member in common in any two of their majorities, as they differ by one member. Those further apart need not. So raft
// takes no change while one may be in the log that is not applied, and says nothing: it writes an empty entry in the place of the change. Here a change waits for
// its turn.
//
// A new leader waits, too, until an entry of its own term is applied. Raft itself does not ask for that where its log had nothing left to apply. But then another
// member may have a change of an earlier term in its log, and may be elected with it, while this leader makes another change: two majorities without a common member.
// (etcd-io/raft 456; Ongaro's note of 2015 on changes of one member at a time.)

// changeLog is a leader's changes that are not applied yet.
type changeLog struct {
	// logged is the origin of the one that is in the log; zero: none.
	logged statemachine.Origin
	// waiting come after it, in the order in which they came.
	waiting []*waitingChange
	// handedOver: this leader was to be removed, and has asked another member to lead first.
	handedOver bool
	// early: the next change has found no entry of this leader's term applied.
	early bool
}

type waitingChange struct {
	envelope *statemachine.Envelope
	encoded  []byte
	came     port.Instant
}

// addChange takes an envelope with a change. It reports whether this leader has it: in the log, or waiting to go there.
func (r *Appender) addChange(e *statemachine.Envelope, encoded []byte) bool {
	c := &r.changes
	same := func(w *waitingChange) bool { return w.envelope.Origin == e.Origin }
	if slices.ContainsFunc(c.waiting, same) {
		markForwardedTwice.Hit()
		return true
	}
	if len(c.waiting) >= core.MaxPendingChanges {
		return false
	}
	c.waiting = append(c.waiting, &waitingChange{e, encoded, r.env.Now()})
	r.AppendNextConfChange()
	return true
}

var (
	markChangeWaits    = mark.New("a change of the members waits for the one before it, or for an entry of the leader's term")
	markChangeLone     = mark.Rare("a change of the members waits for the second of two voters, which has not started yet")
	markChangeHandOver = mark.Rare("a leader that is to be removed hands leadership over first")
)

// AppendNextConfChange puts the change that has waited longest into the log, if none is under way.
func (r *Appender) AppendNextConfChange() {
	c := &r.changes
	for len(c.waiting) > 0 && r.env.Now().Sub(c.waiting[0].came) > r.env.Config().RequestTimeout {
		c.waiting = c.waiting[1:] // its caller has given up, and may have decided otherwise
	}
	if len(c.waiting) == 0 {
		return
	}
	c.early = !r.env.AppliedOwnTerm()
	// Raft may count fewer entries as applied than the state has: it is told of a whole message's.
	applied, _ := r.env.Machine().Applied()
	underWay := c.logged != (statemachine.Origin{}) || r.raft.BasicStatus().Applied < applied
	if underWay || !r.env.IsLeaderIn(r.env.Term()) || c.early {
		markChangeWaits.Hit()
		return
	}
	if r.awaitsOther() {
		markChangeLone.Hit()
		return
	}
	next := c.waiting[0]
	if r.removesLeader(next.envelope.Change) || !r.proposeChange(next) {
		return // it is tried again in a later turn
	}
	c.logged, c.waiting = next.envelope.Origin, c.waiting[1:]
	r.inLog[c.logged] = nil
}

// ConfChangeDue says whether a change has waited for an entry of this leader's term, which is now
// applied.
func (r *Appender) ConfChangeDue() bool {
	return r.changes.early && len(r.changes.waiting) > 0 && r.env.AppliedOwnTerm()
}

// awaitsOther says whether this leader and one more member vote, and that one has yet to begin. Nothing can be committed without it. It is let in only as long as the log has no
// change that is not applied (acquaintance.paired), so a change in the log would keep it out for ever.
func (r *Appender) awaitsOther() bool {
	voters := r.env.ConfState().GetVoters()
	return len(voters) == 2 && slices.ContainsFunc(voters, func(id uint64) bool { return id != uint64(r.env.ID()) && !r.knows(port.MemberID(id)) })
}

// removesLeader says whether a change would remove this leader, which then has somebody else lead first. So the cluster is not without a leader for an election
// timeout, and whoever leads when the change is applied stays to tell the others that it is. It is tried once: where nobody can take over, the change goes on.
func (r *Appender) removesLeader(c *statemachine.MemberChange) bool {
	if c.Kind != statemachine.Remove || c.Member.ID != uint64(r.env.ID()) || r.changes.handedOver {
		return false
	}
	r.changes.handedOver = true
	to := r.env.Successor(0)
	if to == 0 {
		return false
	}
	markChangeHandOver.Hit()
	r.env.Log(port.Info, "transferring leadership before this member is removed", "to", to)
	r.raft.TransferLeadership(to)
	return true
}

var markChangeRefused = mark.Rare("raft does not take a change of the members")

// proposeChange puts a change into the log. It reports whether it is there.
func (r *Appender) proposeChange(w *waitingChange) bool {
	entries := []*raftpb.Entry{core.ChangeEntry(w.envelope.Change, w.encoded)}
	err := r.raft.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64(r.env.ID())), Entries: entries})
	if err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		r.env.Log(port.Warn, "raft rejected a membership change", "error", err)
	}
	// Raft puts an empty entry into this list where it does not take the change.
	taken := err == nil && entries[0].GetType() == raftpb.EntryConfChange
	markChangeRefused.HitIf(!taken)
	return taken
}

// changeApplied notes that an envelope is applied. The next change goes into the log in the next turn: raft learns of this one only after this call.
func (r *Appender) changeApplied(e *statemachine.Envelope) {
	if c := &r.changes; e.Origin == c.logged && e.Change != nil {
		c.logged = statemachine.Origin{}
		if len(c.waiting) > 0 {
			r.env.RequestTurn()
		}
	}
}
