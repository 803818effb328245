package core

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Proposal is the content of a log entry.
type Proposal struct {
	// Envelope is nil if the entry has no effect, like the empty entry that starts a term.
	Envelope *statemachine.Envelope
	// Encoded is the envelope as its proposer encoded it.
	Encoded []byte
	// ConfChange is nil for a normal entry.
	ConfChange *raftpb.ConfChange
}

// Decode decodes a log entry. Running members and offline tools all use it, so that they build the
// same state from a log. known is the newest format version to accept. With a scratch, the envelope
// is valid until its Forget.
func Decode(e *raftpb.Entry, known format.Version, s *statemachine.Scratch) (Proposal, error) {
	p, err := DecodeStrict(e, known, s)
	if errors.Is(err, statemachine.ErrChangeDisagrees) {
		return p, nil // Raft would make one change, and the state another
	}
	return p, err
}

// DecodeStrict is Decode, but reports a ConfChange that disagrees with its envelope.
func DecodeStrict(
	e *raftpb.Entry, known format.Version, s *statemachine.Scratch,
) (p Proposal, err error) {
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
		p.Envelope, err = statemachine.DecodeChange(kind, cc.GetNodeId(), p.Encoded, known)
		return p, err
	case len(p.Encoded) == 0:
		return p, nil
	case s != nil:
		p.Envelope, err = s.Decode(p.Encoded, known)
	default:
		p.Envelope, err = statemachine.Decode(p.Encoded, known)
	}
	if err != nil || p.Envelope.Change != nil {
		// A membership change is valid only in a ConfChange entry, which Raft applies too.
		p.Envelope = nil
	}
	return p, err
}

// ChangeEntry returns the ConfChange entry for a membership change. encoded is its envelope.
func ChangeEntry(c *statemachine.MemberChange, encoded []byte) *raftpb.Entry {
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
func changeKind(t raftpb.ConfChangeType) statemachine.MemberChangeKind {
	switch t {
	case raftpb.ConfChangeAddNode:
		return statemachine.AddVoter
	case raftpb.ConfChangeAddLearnerNode:
		return statemachine.AddLearner
	case raftpb.ConfChangeRemoveNode:
		return statemachine.Remove
	case raftpb.ConfChangeUpdateNode:
		return statemachine.UpdatePeerURLs
	}
	return 0
}

// confChangeType is the inverse of changeKind.
func confChangeType(kind statemachine.MemberChangeKind) raftpb.ConfChangeType {
	switch kind {
	case statemachine.AddLearner:
		return raftpb.ConfChangeAddLearnerNode
	case statemachine.Remove:
		return raftpb.ConfChangeRemoveNode
	case statemachine.UpdatePeerURLs:
		return raftpb.ConfChangeUpdateNode
	}
	return raftpb.ConfChangeAddNode
}
