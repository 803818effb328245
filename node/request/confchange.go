package request

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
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
	markConfChangeBlocked = mark.New(
		"a membership change waits for the previous one, or for an entry of the leader's term")
	markConfChangeAwaitsVoter = mark.Staged(
		"a membership change waits for the second of two voters to start")
	markTransferBeforeRemoval = mark.Rare("a leader transfers leadership before its own removal")
	markConfChangeRefused     = mark.Rare("Raft rejects a membership change")
)

// confChangeQueue holds a leader's unapplied membership changes.
type confChangeQueue struct {
	// inLog is the origin of the change that is in the log, or zero.
	inLog logentry.Origin
	// queued are the changes that are not in the log yet, oldest first.
	queued []*queuedConfChange
	// transferTried is set once this leader has tried to transfer leadership before its own
	// removal.
	transferTried bool
	// awaitsOwnTerm is set while the next change waits for an entry of the leader's term to be
	// applied.
	awaitsOwnTerm bool
}

// queuedConfChange is a membership change that is not in the log yet.
type queuedConfChange struct {
	proposal *logentry.Proposal
	encoded  []byte
	queuedAt port.Instant
}

// AppendNextConfChange appends the oldest queued membership change to the log, if that is safe now.
func (a *Appender) AppendNextConfChange() {
	q := &a.confChanges
	for len(q.queued) > 0 && a.env.Now().Sub(q.queued[0].queuedAt) > a.env.Config().RequestTimeout {
		q.queued = q.queued[1:] // its caller has timed out, and may no longer want the change
	}
	if len(q.queued) == 0 {
		return
	}
	q.awaitsOwnTerm = !a.env.AppliedOwnTerm()
	// Raft's applied index may lag behind the state machine's. It advances only when all entries of
	// a MsgStorageApply are applied.
	applied, _ := a.env.Machine().Applied()
	inProgress := q.inLog != (logentry.Origin{}) || a.raft.BasicStatus().Applied < applied
	if inProgress || !a.env.IsLeaderIn(a.env.Term()) || q.awaitsOwnTerm {
		markConfChangeBlocked.Hit()
		return
	}
	if a.awaitsSecondVoter() {
		markConfChangeAwaitsVoter.Hit()
		return
	}
	next := q.queued[0]
	transferring := a.maybeTransferLeadership(next.proposal.Change)
	if transferring {
		return // retried in a later turn
	}
	appended := a.proposeConfChange(next)
	if !appended {
		return // retried in a later turn
	}
	q.inLog = next.proposal.Origin
	q.queued = q.queued[1:]
	a.unapplied[q.inLog] = nil
}

// ConfChangeDue reports whether a membership change has waited for an entry of this leader's term,
// and that entry is now applied.
func (a *Appender) ConfChangeDue() bool {
	return a.confChanges.awaitsOwnTerm && len(a.confChanges.queued) > 0 && a.env.AppliedOwnTerm()
}

// queueConfChange queues a proposal with a membership change. It reports whether the leader now
// has the change, in its log or in the queue.
func (a *Appender) queueConfChange(e *logentry.Proposal, encoded []byte) bool {
	q := &a.confChanges
	same := func(c *queuedConfChange) bool { return c.proposal.Origin == e.Origin }
	if slices.ContainsFunc(q.queued, same) {
		markForwardedTwice.Hit()
		return true
	}
	if len(q.queued) >= core.MaxPendingChanges {
		return false
	}
	q.queued = append(q.queued, &queuedConfChange{e, encoded, a.env.Now()})
	a.AppendNextConfChange()
	return true
}

// awaitsSecondVoter reports whether there are two voters, and the other one has never started.
// Nothing can be committed without that voter. It is admitted only while the log has no unapplied
// membership change (see membership.Admission), so appending one would lock it out forever.
func (a *Appender) awaitsSecondVoter() bool {
	voters := a.env.ConfState().GetVoters()
	return len(voters) == 2 && slices.ContainsFunc(voters, func(id uint64) bool {
		return id != uint64(a.env.ID()) && !a.hasStarted(port.MemberID(id))
	})
}

// maybeTransferLeadership starts a leadership transfer if the change removes this leader, and
// reports whether it did. The transfer spares the cluster an election timeout without a leader.
// Also, the leader that applies the change then stays to send the commit index to the others. The
// transfer is tried only once. If no member can take over, the change proceeds.
func (a *Appender) maybeTransferLeadership(c *logentry.MemberChange) bool {
	if c.Kind != logentry.Remove || c.Member.ID != uint64(a.env.ID()) ||
		a.confChanges.transferTried {
		return false
	}
	a.confChanges.transferTried = true
	to := a.successor()
	if to == 0 {
		return false
	}
	markTransferBeforeRemoval.Hit()
	a.env.Log(port.Info, "transferring leadership before this member is removed", "to", to)
	a.raft.TransferLeadership(to)
	return true
}

// proposeConfChange proposes a membership change to Raft, and reports whether Raft appended it.
func (a *Appender) proposeConfChange(c *queuedConfChange) bool {
	entries := []*raftpb.Entry{core.ChangeEntry(c.proposal.Change, c.encoded)}
	err := a.raft.Step(&raftpb.Message{
		Type:    raftpb.MsgProp.Enum(),
		From:    new(uint64(a.env.ID())),
		Entries: entries,
	})
	if err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		a.env.Log(port.Warn, "raft rejected a membership change", "error", err)
	}
	// If Raft refuses the change, it replaces the entry in this slice with an empty one.
	appended := err == nil && entries[0].GetType() == raftpb.EntryConfChange
	markConfChangeRefused.HitIf(!appended)
	return appended
}

// confChangeApplied unblocks the queue if e is the change in the log. The next change is appended
// in the next turn, because Raft learns that this one is applied only after this call.
func (a *Appender) confChangeApplied(e *logentry.Proposal) {
	if q := &a.confChanges; e.Origin == q.inLog && e.Change != nil {
		q.inLog = logentry.Origin{}
		if len(q.queued) > 0 {
			a.env.RequestTurn()
		}
	}
}
