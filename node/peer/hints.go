package peer

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/wire"
)

var (
	markHintAccepted = mark.Rare(
		"a member learns from a commit hint that a membership change is committed")
	markHopelessCandidate = mark.Rare("a candidate steps down, as it lacks a committed entry")
)

// CommitHints is the task that spreads the commit index while there is no leader.
//
// A membership change takes effect in Raft when it is applied, and only a leader sends the commit
// index. So if the leader crashes during a change, the remaining members may disagree about the
// voters. The member with the longest log may then never campaign: it still considers itself a
// learner, or it alone knows that it was removed. No leader would ever be elected.
//
// A member without a leader therefore sends its last applied entry to the others in every tick. The
// longest log contains that entry, so its member learns of every change that any member has
// applied.
type CommitHints struct {
	core.NopTask
	env   *core.Env
	raft  *core.RawNode
	log   *raftlog.Log
	ports *Ports
	// leaderHeardAt is when the leader was last heard from. Raft never makes a learner forget a
	// silent one.
	leaderHeardAt port.Instant
}

// NewCommitHints returns the task that spreads the commit index while there is no leader.
func NewCommitHints(
	env *core.Env, ports *Ports, raft *core.RawNode, log *raftlog.Log,
) *CommitHints {
	return &CommitHints{env: env, ports: ports, raft: raft, log: log}
}

// HeardFrom records that a Raft message has arrived from a peer.
func (h *CommitHints) HeardFrom(from port.MemberID) {
	if from == h.env.Leader() {
		h.leaderHeardAt = h.env.Now()
	}
}

// BeginTerm implements core.Task.
func (h *CommitHints) BeginTerm(uint64) { h.leaderHeardAt = h.env.Now() }

// Tick implements core.Task. It sends hints if there is no leader.
//
// A removed member always sends them. It never notices that the leader is gone, and it needs to
// reach a peer that tells it to exit.
func (h *CommitHints) Tick(now port.Instant) {
	silent := !h.env.IsLeader() && now.Sub(h.leaderHeardAt) > 2*h.env.ElectionTimeout()
	leaderless := h.env.Leader() == 0 || silent
	removed := h.env.Machine().Removed(uint64(h.env.ID()))
	index, term := h.env.Machine().Applied()
	if h.env.Stopping() || h.env.Err() != nil || !leaderless && !removed || term <= core.FirstTerm {
		return
	}
	hint := CommitHint{Index: index, Term: term, SenderTerm: h.raft.BasicStatus().GetTerm()}
	for _, m := range h.env.Machine().Members() {
		if id := port.MemberID(m.ID); id != h.env.ID() {
			h.ports.Network.Send(id, port.Urgent, hint.Encode())
		}
	}
}

// campaignsInLaterTerm reports whether this member campaigns in a later term than a hint's sender.
// That lasts only without pre-votes. It holds after another hint has made the member step down,
// since every sender must learn the term.
func campaignsInLaterTerm(s raft.BasicStatus, hint CommitHint) bool {
	return s.GetVote() == s.ID && s.Lead == 0 &&
		hint.SenderTerm < s.GetTerm() && core.EraOf(hint.SenderTerm) == core.EraOf(s.GetTerm())
}

// Receive passes a hint to Raft if it commits a membership change. Most other hints are ignored,
// because they would only delay elections.
//
// The exception is a candidate that lacks the entry, and so cannot win. It may not know the sender
// as a voter, and would then ignore its requests for a vote as stale forever. It steps down, and
// Raft's rejection tells the sender its term.
func (h *CommitHints) Receive(from port.MemberID, payload []byte) error {
	hint, err := DecodeCommitHint(payload)
	if err != nil {
		return err
	}
	s := h.raft.BasicStatus()
	term, err := h.log.Storage().Term(hint.Index)
	hasEntry := err == nil && term == hint.Term
	switch {
	case s.RaftState == raft.StateLeader:
		return nil
	case core.EraOf(hint.SenderTerm) > core.EraOf(s.GetTerm()):
		return nil // from another history
	case hasEntry && h.log.ConfChanges(s.GetCommit(), hint.Index) > 0:
		markHintAccepted.Hit()
	case !hasEntry && hint.Index > s.GetCommit() && campaignsInLaterTerm(s, hint):
		markHopelessCandidate.Hit()
	default:
		return nil
	}
	// Raft accepts a commit index only from a leader. So the sender poses as one, and is forgotten
	// at once. The message is a MsgApp, not a heartbeat, so that Raft matches the entry against its
	// own log: a write in flight may replace the entry that is on disk.
	msg := &raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(uint64(from)),
		To:      new(uint64(h.env.ID())),
		Term:    new(max(s.GetTerm(), hint.SenderTerm)),
		Index:   &hint.Index,
		LogTerm: &hint.Term,
		Commit:  &hint.Index,
	}
	if err := h.raft.Step(msg); err != nil {
		return err
	}
	return h.raft.ForgetLeader()
}

const hintBytes = 1 + 3*8

// CommitHint is the message that names a committed entry.
type CommitHint struct {
	// Index and Term identify the entry.
	Index, Term uint64
	// SenderTerm is the sender's current term, so at least the term that committed the entry. Raft
	// assumes that a member knows of no commit from a term after its own: it would acknowledge the
	// entry to a deposed leader that lacks it.
	SenderTerm uint64
}

// DecodeCommitHint decodes a message of wire.KindCommitHint.
func DecodeCommitHint(b []byte) (CommitHint, error) {
	if len(b) != hintBytes {
		return CommitHint{}, wire.ErrShortMessage
	}
	return CommitHint{
		Index:      binary.LittleEndian.Uint64(b[1:]),
		Term:       binary.LittleEndian.Uint64(b[9:]),
		SenderTerm: binary.LittleEndian.Uint64(b[17:]),
	}, nil
}

// Encode returns the message, including its kind.
func (h CommitHint) Encode() []byte {
	b := append(make([]byte, 0, hintBytes), wire.KindCommitHint)
	b = binary.LittleEndian.AppendUint64(b, h.Index)
	b = binary.LittleEndian.AppendUint64(b, h.Term)
	return binary.LittleEndian.AppendUint64(b, h.SenderTerm)
}
