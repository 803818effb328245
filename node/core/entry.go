package core

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// DecodedEntry is the decoded content of a Raft log entry.
type DecodedEntry struct {
	// DecodedEntry is nil if the entry has no effect, like the empty entry that starts a term.
	Proposal *logentry.Proposal
	// Encoded is the proposal as its proposer encoded it.
	Encoded []byte
	// ConfChange is nil for a normal entry.
	ConfChange *raftpb.ConfChange
}

// Decode decodes a log entry. Running members and offline tools all use it, so that they build the
// same state from a log. known is the newest format version to accept. With a scratch, the proposal
// is valid until its Forget.
func Decode(e *raftpb.Entry, known format.Version, s *logentry.Scratch) (DecodedEntry, error) {
	p, err := DecodeStrict(e, known, s)
	if errors.Is(err, logentry.ErrChangeDisagrees) {
		return p, nil // Raft would make one change, and the state another
	}
	return p, err
}

// DecodeStrict is Decode, but reports a ConfChange that disagrees with its proposal.
func DecodeStrict(
	e *raftpb.Entry, known format.Version, s *logentry.Scratch,
) (p DecodedEntry, err error) {
	p.Encoded = e.GetData()
	switch {
	case e.GetType() != raftpb.EntryNormal:
		cc := &raftpb.ConfChange{}
		if err := proto.Unmarshal(p.Encoded, cc); err != nil {
			return p, err
		}
		p.ConfChange = cc
		p.Encoded = cc.GetContext()
		kind := changeKind(cc.GetType())
		p.Proposal, err = logentry.DecodeChange(kind, cc.GetNodeId(), p.Encoded, known)
		return p, err
	case len(p.Encoded) == 0:
		return p, nil
	case s != nil:
		p.Proposal, err = s.Decode(p.Encoded, known)
	default:
		p.Proposal, err = logentry.Decode(p.Encoded, known)
	}
	if err != nil || p.Proposal.Change != nil {
		// A membership change is valid only in a ConfChange entry, which Raft applies too.
		p.Proposal = nil
	}
	return p, err
}

// ChangeEntry returns the ConfChange entry for a membership change. encoded is its proposal.
func ChangeEntry(c *logentry.MemberChange, encoded []byte) *raftpb.Entry {
	data, err := proto.Marshal(&raftpb.ConfChange{
		Type:    confChangeType(c.RaftKind()).Enum(),
		NodeId:  new(c.Member.ID),
		Context: encoded,
	})
	if err != nil {
		panic("node: a configuration change can't be encoded: " + err.Error())
	}
	return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
}

// changeKind maps a ConfChange type to the state machine's kind of change, or to 0 if it has none.
func changeKind(t raftpb.ConfChangeType) logentry.MemberChangeKind {
	switch t {
	case raftpb.ConfChangeAddNode:
		return logentry.AddVoter
	case raftpb.ConfChangeAddLearnerNode:
		return logentry.AddLearner
	case raftpb.ConfChangeRemoveNode:
		return logentry.Remove
	case raftpb.ConfChangeUpdateNode:
		return logentry.UpdatePeerURLs
	}
	return 0
}

// confChangeType is the inverse of changeKind.
func confChangeType(kind logentry.MemberChangeKind) raftpb.ConfChangeType {
	switch kind {
	case logentry.AddLearner:
		return raftpb.ConfChangeAddLearnerNode
	case logentry.Remove:
		return raftpb.ConfChangeRemoveNode
	case logentry.UpdatePeerURLs:
		return raftpb.ConfChangeUpdateNode
	}
	return raftpb.ConfChangeAddNode
}
