package peer

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// CommitHints spread what is committed where there is no leader to do that.
//
// Raft takes a change of the members up when it is applied, and only a leader tells what is
// committed. So when a leader dies within a change, those who are left may count different voters,
// and the one with the longest log may be the one that does not stand for election: it thinks that
// it is a learner still, or it alone knows that it is removed. Then nobody is ever elected.
//
// So a member without a leader tells the others, each tick, which entry it has applied last. The
// longest log has that entry, and its member then knows of every change that anybody knows of.
type CommitHints struct {
	env *core.Env
	core.NopTask
	raft     *core.RawNode // is told what is committed
	writer   *raftlog.Log
	versions *Formats
	ports    *Ports
	// ledAt is when the leader was last heard. Raft lets a learner keep a silent one for ever.
	ledAt port.Instant
}

// NewCommitHints returns the task that spreads the commit index while there is no leader.
func NewCommitHints(c *core.Env, ports *Ports, raft *core.RawNode, w *raftlog.Log, v *Formats) *CommitHints {
	return &CommitHints{env: c, ports: ports, raft: raft, writer: w, versions: v}
}

// CommitHint names an entry that is committed.
type CommitHint struct {
	Index, Term uint64
	// SenderTerm is the sender's current term, so at least the term that committed the entry. Raft
	// assumes that a member knows of no commit from a term after its own: it would acknowledge the
	// entry to a deposed leader that lacks it. 0 from and to builds before format 13.
	SenderTerm uint64
}

const (
	legacyHintBytes = 1 + 2*8
	hintBytes       = legacyHintBytes + 8
)

func (h CommitHint) Encode() []byte {
	b := append(make([]byte, 0, hintBytes), wire.KindCommitHint)
	b = binary.LittleEndian.AppendUint64(b, h.Index)
	b = binary.LittleEndian.AppendUint64(b, h.Term)
	if h.SenderTerm == 0 {
		return b
	}
	return binary.LittleEndian.AppendUint64(b, h.SenderTerm)
}

func DecodeCommitHint(b []byte) (CommitHint, error) {
	if len(b) != hintBytes && len(b) != legacyHintBytes {
		return CommitHint{}, wire.ErrShortMessage
	}
	h := CommitHint{Index: binary.LittleEndian.Uint64(b[1:]), Term: binary.LittleEndian.Uint64(b[9:])}
	if len(b) == hintBytes {
		h.SenderTerm = binary.LittleEndian.Uint64(b[legacyHintBytes:])
	}
	return h, nil
}

// HeardFrom takes notice of a message of raft.
func (h *CommitHints) HeardFrom(from port.MemberID) {
	if from == h.env.Leader() {
		h.ledAt = h.env.Now()
	}
}

// BeginTerm implements duty.
func (h *CommitHints) BeginTerm(uint64) { h.ledAt = h.env.Now() }

// Tick tells the others. A removed member does so in any case: it never finds out that a leader is
// gone, and it looks for somebody who tells it to go. Older builds expect a hint of no other.
func (h *CommitHints) Tick(now port.Instant) {
	silent := !h.env.IsLeader() && now.Sub(h.ledAt) > 2*h.env.ElectionTimeout()
	leaderless := (h.env.Leader() == 0 || silent) && h.env.Config().KnownFormat >= format.Departures
	removed := h.env.Machine().Removed(uint64(h.env.ID()))
	index, term := h.env.Machine().Applied()
	if h.env.Stopping() || h.env.Err() != nil || !leaderless && !removed || term <= core.FirstTerm {
		return
	}
	for _, m := range h.env.Machine().Members() {
		id := port.MemberID(m.ID)
		if id == h.env.ID() || !removed && !h.versions.PeerSupports(id, format.Departures) {
			continue
		}
		committed := CommitHint{Index: index, Term: term}
		if h.versions.PeerSupports(id, format.FileNames) {
			committed.SenderTerm = h.raft.BasicStatus().GetTerm()
		}
		h.ports.Network.Send(id, port.Urgent, committed.Encode())
	}
}

var markHintTaken = mark.Rare("a member learns from one that does not lead that a change of the members is committed")

// Receive takes a hint that commits a change of the members. Others would only put elections off.
func (h *CommitHints) Receive(from port.MemberID, payload []byte) error {
	told, err := DecodeCommitHint(payload)
	if err != nil {
		return err
	}
	s := h.raft.BasicStatus()
	term, err := h.writer.Storage().Term(told.Index)
	if s.RaftState == raft.StateLeader || err != nil || term != told.Term ||
		h.writer.ConfChanges(s.GetCommit(), told.Index) == 0 {
		return nil
	}
	if core.EraOf(told.SenderTerm) > core.EraOf(s.GetTerm()) {
		return nil // from another history
	}
	markHintTaken.Hit()
	// Raft takes a commit index from a leader only, and is to forget that one at once. It gets an
	// append and no heartbeat, so that it compares the entry with its own log: a write may be under
	// way that replaces what the disk has there.
	if err := h.raft.Step(&raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(uint64(from)), To: new(uint64(h.env.ID())),
		Term:  new(max(s.GetTerm(), told.SenderTerm)),
		Index: &told.Index, LogTerm: &told.Term, Commit: &told.Index,
	}); err != nil {
		return err
	}
	return h.raft.ForgetLeader()
}
