package node

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// handleReady processes Raft's Ready until there is none left.
func (m *Member) handleReady() {
	for m.env.Err() == nil && !m.pause.Active() && m.raft.HasReady() {
		rd := m.raft.Ready()
		if rd.SoftState != nil || !raft.IsEmptyHardState(rd.HardState) {
			m.updateRole()
		}
		if len(rd.ReadStates) > 0 {
			m.reads.Confirm(rd.ReadStates)
		}
		for _, msg := range m.releaseResponses(holdVoteRequests(rd.Messages)) {
			m.dispatch(msg)
			if m.env.Err() != nil {
				return
			}
		}
		m.reads.SendPostponed()
	}
	m.flushOutbox()
}

// flushOutbox sends the replication messages that need not wait.
func (m *Member) flushOutbox() {
	if m.env.Err() != nil {
		return
	}
	remaining := m.log.FastWriteLeft()
	held := m.outbox.Flush(remaining > 0)
	if held && !m.outboxTimerSet {
		// If the write turns out to be slow, this timer's turn sends the held messages.
		m.outboxTimerSet = true
		m.env.Clock().After(remaining, func() { m.outboxTimerSet = false })
	}
}

// handleReadyWithin is handleReady for the middle of a turn. It publishes at once, because later
// calls in the turn, such as Registry.Attach, assume that the published view has all applied
// entries.
func (m *Member) handleReadyWithin() {
	m.handleReady()
	m.views.Publish()
}

var markVotesHeld = mark.New("a candidate holds its vote requests until its own vote is durable")

// holdVoteRequests delays a candidate's vote requests until its own vote and the new term are
// durable. With asynchronous writes Raft sends them at once, so the others' votes alone could elect
// it. After a crash it would return to the previous term, could win the same term again, and would
// write conflicting entries in that term.
func holdVoteRequests(messages []*raftpb.Message) []*raftpb.Message {
	var held []*raftpb.Message
	var write *raftpb.Message
	for _, msg := range messages {
		switch {
		case msg.GetType() == raftpb.MsgVote:
			held = append(held, msg)
		case msg.GetTo() == raft.LocalAppendThread:
			write = msg
		}
	}
	if len(held) == 0 || write == nil {
		return messages
	}
	markVotesHeld.Hit()
	write.Responses = append(held, write.GetResponses()...)
	return slices.DeleteFunc(slices.Clone(messages), func(msg *raftpb.Message) bool { return msg.GetType() == raftpb.MsgVote })
}

var (
	markPreVote        = mark.New("a pre-vote response is sent without waiting for the WAL")
	markEarlyRejection = mark.New("entries are rejected without waiting for the WAL")
)

// releaseResponses sends the responses that promise nothing at once. Raft queues them behind the
// fsync, like votes and acknowledgements.
func (m *Member) releaseResponses(messages []*raftpb.Message) []*raftpb.Message {
	var released []*raftpb.Message
	for _, msg := range messages {
		if msg.GetTo() != raft.LocalAppendThread {
			continue
		}
		msg.Responses = slices.DeleteFunc(msg.GetResponses(), func(r *raftpb.Message) bool {
			if m.waitsForWAL(r) {
				return false
			}
			released = append(released, r)
			return true
		})
	}
	if len(released) == 0 {
		return messages
	}
	return append(slices.Clone(messages), released...)
}

// waitsForWAL reports whether a response must follow the write that Raft has attached it to.
func (m *Member) waitsForWAL(r *raftpb.Message) bool {
	switch {
	case m.log.Stalled():
		// As in etcd. A vote would not follow its pre-vote in time, and the failed election would
		// depose a candidate that can win. Resent entries could not be applied.
		return true
	case r.GetType() == raftpb.MsgPreVoteResp: // a busy disk must not delay an election
		markPreVote.Hit()
		return false
	case r.GetType() == raftpb.MsgAppResp && r.GetReject():
		// After a lost message, the follower applies nothing until the leader learns of it. A
		// rejection only moves the leader's next index back, so it cannot commit anything.
		markEarlyRejection.Hit()
		return false
	}
	return true
}

// dispatch routes a Raft message to the WAL, the state machine, this member or a peer.
func (m *Member) dispatch(msg *raftpb.Message) {
	switch msg.GetTo() {
	case raft.LocalAppendThread:
		install := m.prepareInstall(msg)
		m.formats.NoteEntries(msg.GetEntries()) // after the snapshot: the message's entries follow it
		m.log.Append(msg, install)
	case raft.LocalApplyThread:
		m.flushOutbox() // the peers work while this member applies
		m.applyEntries(msg.GetEntries(), msg.GetResponses())
	case uint64(m.env.ID()):
		m.raft.StepLocal(msg)
	default:
		to := port.MemberID(msg.GetTo())
		if m.maybeWithhold(to, msg) {
			return
		}
		if msg.GetType() == raftpb.MsgSnap {
			m.storage.Transfers().Start(msg)
			return
		}
		if msg.GetType() == raftpb.MsgPreVoteResp && !msg.GetReject() {
			m.failover.PreVoteGranted()
		}
		m.log.AssertDurable(msg)
		m.proposals.SendLastRun(msg)
		m.outbox.Add(msg)
	}
}

// sendRaft encodes a message of the outbox, and passes it to the network.
func (m *Member) sendRaft(msg *raftpb.Message) {
	if len(msg.GetEntries()) > 0 && msg.GetType() == raftpb.MsgApp {
		for _, e := range msg.GetEntries() {
			m.handover.EntrySent(len(e.GetData()))
		}
		wire.SendEntries(m.network, msg)
		return
	}
	payload := wire.AddReport(wire.EncodeRaft(msg), m.health.ReportFor(msg))
	m.network.Send(port.MemberID(msg.GetTo()), wire.RaftClass(msg), payload)
}

// maybeWithhold drops entries and snapshots for a follower whose disk is full, and reports whether
// it did. Raft resends them.
func (m *Member) maybeWithhold(to port.MemberID, msg *raftpb.Message) bool {
	snapshot := msg.GetType() == raftpb.MsgSnap
	entries := msg.GetType() == raftpb.MsgApp && len(msg.GetEntries()) > 0
	if !snapshot && !entries || !m.health.IsFull(to) {
		return false
	}
	if snapshot {
		m.raft.SnapshotSent(to, raft.SnapshotFailure)
	}
	return true
}

// deliver dispatches the responses that waited for a write or an apply.
func (m *Member) deliver(responses []*raftpb.Message) {
	for _, r := range responses {
		m.dispatch(r)
	}
}

var (
	markDeposedReads   = mark.New("a leader is deposed with a read round under way")
	markDeposedBatches = mark.New("a leader is deposed with batches in its log that are not committed")
	markDeposedLeases  = mark.Rare("a leader is deposed while a renewal waits for a checkpoint reset")
	markDeposedSending = mark.Rare("a leader is deposed while it sends a snapshot")
)

// updateRole copies the term, leader and role from Raft, and notifies the layers of a change.
func (m *Member) updateRole() {
	s := m.raft.BasicStatus()
	role := core.Follower
	switch s.RaftState {
	case raft.StateLeader:
		role = core.Leader
	case raft.StateCandidate, raft.StatePreCandidate:
		role = core.Candidate
	}
	leader, term := port.MemberID(s.Lead), s.GetTerm()
	if role == m.env.Role() && leader == m.env.Leader() && term == m.env.Term() {
		return
	}
	changed := leader != m.env.Leader() || term != m.env.Term()
	if m.env.Role() == core.Leader && role != core.Leader {
		markDeposedReads.HitIf(m.reads.Pending() > 0)
		markDeposedBatches.HitIf(m.appender.Unapplied() > 0)
		markDeposedLeases.HitIf(m.leaseLeader.ResettingCheckpoint())
		markDeposedSending.HitIf(m.storage.Transfers().Sender().Sending())
	}
	standing := core.RaftState{Term: term, Leader: leader, Role: role}
	m.env.SetRaftState(standing)
	m.ports.Observer.RoleChanged(standing)
	if changed {
		// Reset the state that belongs to the previous term or leader.
		m.failover.BeginTerm()
		m.appender.BeginTerm()
		m.proposals.BeginTerm()
		m.changes.BeginTerm()
		m.tasks.beginTerm(term)
		m.reads.BeginTerm()
		// after the tasks, so that a new leader can serve its own requests
		m.leaseClient.BeginTerm()
	}
}

// applyEntries applies committed entries, and then delivers Raft's responses.
func (m *Member) applyEntries(entries []*raftpb.Entry, responses []*raftpb.Message) {
	for i, e := range entries {
		if !m.apply(e) {
			m.pause.Hold(entries[i:], responses)
			return
		}
		if m.env.Err() != nil {
			return
		}
	}
	applied, _ := m.machine.Applied()
	m.log.Trim(applied)
	m.deliver(responses)
}

// apply applies one committed entry. It returns false, and has changed nothing, if the member must
// pause for a damaged value.
func (m *Member) apply(e *raftpb.Entry) bool {
	index := e.GetIndex()
	term := e.GetTerm()
	defer m.scratch.Forget()
	p, err := core.Decode(e, m.env.Config().KnownFormat, &m.scratch)
	if p.Proposal != nil && p.ConfChange == nil && m.pause.MustWait(p.Proposal) {
		return false
	}
	m.assertNoPendingSnapshot(index)
	m.ports.Observer.Committed(core.LogEntry{Index: index, Term: term, Data: e.GetData()})
	switch {
	case err != nil:
		m.haltAtUnreadableEntry(index, term, err)
	case p.Proposal != nil && m.proposals.FromOtherRun(p.Proposal, term, p.Encoded):
		m.proposals.HaltAsStale(fmt.Sprintf("entry %d is a request of this member (incarnation "+
			"%d, number %d)", index, p.Proposal.Incarnation, p.Proposal.Sequence))
	case p.ConfChange != nil:
		m.applyConfChange(index, term, p)
	case p.Proposal == nil:
		m.machine.ApplyNothing(index, term)
	default:
		m.applyProposal(index, term, p.Proposal)
	}
	if m.env.Err() != nil {
		return true
	}
	m.views.Invalidate()
	state := core.IndexedHash{Index: index, Hash: m.machine.StateHash()}
	m.ports.Observer.Applied(state)
	m.hashCheck.Record(state)
	m.storage.EntryApplied(e)
	return true
}

// proposedHere reports whether this process proposed a batch.
func (m *Member) proposedHere(e *logentry.Proposal) bool {
	return e.Proposer == uint64(m.env.ID()) && e.Incarnation == m.env.Incarnation()
}

// applyProposal applies a normal entry, and responds if it was proposed here.
func (m *Member) applyProposal(index, term uint64, e *logentry.Proposal) {
	isLocal := m.proposedHere(e)
	affectsLeases := lease.Affects(e.Requests)
	prevRevision := m.machine.Revision()
	prevKeys := m.machine.Keys()
	forced := m.machine.Following().Forced
	results, fresh := m.machine.Apply(index, term, e, isLocal || affectsLeases)
	if err := m.machine.Undecided(); err != nil {
		m.pause.Halt(err.(*store.ValueError), prevRevision)
		return
	}
	if aborted := m.machine.Deferred(); len(aborted) > 0 {
		m.ports.Observer.Deferred(index, aborted)
	}
	if m.machine.Following().Forced != forced {
		m.views.ResetWatchers() // watchers may have seen revisions of the source that are lost
	}
	if deleted := prevKeys - m.machine.Keys(); deleted > 0 {
		m.health.KeysDeleted(deleted)
	}
	m.appender.EntryApplied(e)
	if e.Raise != 0 && fresh {
		m.formats.Upgraded()
	}
	if affectsLeases && fresh {
		m.leaseLeader.BatchApplied(e.Requests, results)
	}
	if isLocal && fresh {
		m.census.End()
		m.proposals.Respond(e.Sequence, index, results)
	}
}

// haltAtUnreadableEntry halts the member at a committed entry of a newer format version. Any other
// decoding error is a bug.
func (m *Member) haltAtUnreadableEntry(index, term uint64, err error) {
	var newer *format.NewerError
	if !errors.As(err, &newer) {
		panic(fmt.Sprintf("node: committed entry %d of term %d can't be read: %v", index, term, err))
	}
	m.env.Halt(core.OutdatedError(m.env.Config(), fmt.Sprintf("entry %d", index), newer.Version))
}
