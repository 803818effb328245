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

// A leader appends membership changes to its log one at a time.
//
// Consecutive configurations differ by one member, so any two of their quorums intersect. That does
// not hold for configurations that are further apart. Raft therefore accepts no change while its
// log may have an unapplied one. It returns no error, but appends an empty entry instead. So
// changes are queued here until Raft will accept them.
//
// A new leader also waits until it has applied an entry of its own term. Raft does not require that
// if its log has no unapplied entries. But another member may have a change of an earlier term in
// its log, and may be elected with it while this leader makes a different change. The two quorums
// need not intersect. See etcd-io/raft 456, and Ongaro's note of 2015 on single-server membership
// changes.

var (
	markChangeWaits = mark.New("a change of the members waits for the one before it, or for an " +
		"entry of the leader's term")
	markChangeLone = mark.Rare("a change of the members waits for the second of two voters, " +
		"which has not started yet")
	markChangeHandOver = mark.Rare("a leader that is to be removed hands leadership over first")
	markChangeRefused  = mark.Rare("raft does not take a change of the members")
)

// changeLog holds a leader's unapplied membership changes.
type changeLog struct {
	// logged is the origin of the change that is in the log, or zero.
	logged statemachine.Origin
	// waiting are the changes that are not in the log yet, oldest first.
	waiting []*waitingChange
	// handedOver is set once this leader has tried to transfer leadership before its own removal.
	handedOver bool
	// early is set while the next change waits for an entry of the leader's term to be applied.
	early bool
}

// waitingChange is a membership change that is not in the log yet.
type waitingChange struct {
	envelope *statemachine.Envelope
	encoded  []byte
	came     port.Instant
}

// AppendNextConfChange appends the oldest queued membership change to the log, if that is safe now.
func (r *Appender) AppendNextConfChange() {
	c := &r.changes
	for len(c.waiting) > 0 && r.env.Now().Sub(c.waiting[0].came) > r.env.Config().RequestTimeout {
		c.waiting = c.waiting[1:] // its caller has timed out, and may no longer want the change
	}
	if len(c.waiting) == 0 {
		return
	}
	c.early = !r.env.AppliedOwnTerm()
	// Raft's applied index may lag behind the state machine's. It advances only when all entries of
	// a MsgStorageApply are applied.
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
	transferring := r.removesLeader(next.envelope.Change)
	if transferring {
		return // retried in a later turn
	}
	appended := r.proposeChange(next)
	if !appended {
		return // retried in a later turn
	}
	c.logged = next.envelope.Origin
	c.waiting = c.waiting[1:]
	r.inLog[c.logged] = nil
}

// ConfChangeDue reports whether a membership change has waited for an entry of this leader's term,
// and that entry is now applied.
func (r *Appender) ConfChangeDue() bool {
	return r.changes.early && len(r.changes.waiting) > 0 && r.env.AppliedOwnTerm()
}

// addChange queues an envelope with a membership change. It reports whether the leader now has the
// change, in its log or in the queue.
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

// awaitsOther reports whether there are two voters, and the other one has never started. Nothing
// can be committed without that voter. It is admitted only while the log has no unapplied
// membership change (see membership.Admission), so appending one would lock it out forever.
func (r *Appender) awaitsOther() bool {
	voters := r.env.ConfState().GetVoters()
	return len(voters) == 2 && slices.ContainsFunc(voters, func(id uint64) bool {
		return id != uint64(r.env.ID()) && !r.knows(port.MemberID(id))
	})
}

// removesLeader starts a leadership transfer if the change removes this leader, and reports whether
// it did. The transfer spares the cluster an election timeout without a leader. Also, the leader
// that applies the change then stays to send the commit index to the others. The transfer is tried
// only once. If no member can take over, the change proceeds.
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

// proposeChange proposes a membership change to Raft, and reports whether Raft appended it.
func (r *Appender) proposeChange(w *waitingChange) bool {
	entries := []*raftpb.Entry{core.ChangeEntry(w.envelope.Change, w.encoded)}
	err := r.raft.Step(&raftpb.Message{
		Type:    raftpb.MsgProp.Enum(),
		From:    new(uint64(r.env.ID())),
		Entries: entries,
	})
	if err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		r.env.Log(port.Warn, "raft rejected a membership change", "error", err)
	}
	// If Raft refuses the change, it replaces the entry in this slice with an empty one.
	taken := err == nil && entries[0].GetType() == raftpb.EntryConfChange
	markChangeRefused.HitIf(!taken)
	return taken
}

// changeApplied unblocks the queue if e is the change in the log. The next change is appended in
// the next turn, because Raft learns that this one is applied only after this call.
func (r *Appender) changeApplied(e *statemachine.Envelope) {
	if c := &r.changes; e.Origin == c.logged && e.Change != nil {
		c.logged = statemachine.Origin{}
		if len(c.waiting) > 0 {
			r.env.RequestTurn()
		}
	}
}
