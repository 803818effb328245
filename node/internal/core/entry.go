package core

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// DecodeEntry returns the proposal in a log entry. It returns nil for an entry without effect, such
// as the empty entry that starts a term. known is the newest format version to accept.
func DecodeEntry(
	e *raftpb.Entry, known format.Version,
) (envelope *statemachine.Envelope, err error) {
	if e.GetType() != raftpb.EntryNormal {
		cc := &raftpb.ConfChange{}
		err = proto.Unmarshal(e.GetData(), cc)
		if err == nil {
			envelope, err = statemachine.DecodeChange(
				ChangeKind(cc.GetType()), cc.GetNodeId(), cc.GetContext(), known)
		}
	} else if len(e.GetData()) > 0 {
		envelope, err = statemachine.Decode(e.GetData(), known)
		if err == nil && envelope.Change != nil {
			// A membership change is valid only in a ConfChange entry, which Raft applies too.
			envelope = nil
		}
	}
	return envelope, err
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

// ChangeKind maps a ConfChange type to the state machine's kind of change, or to 0 if it has none.
func ChangeKind(t raftpb.ConfChangeType) statemachine.MemberChangeKind {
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

// confChangeType is the inverse of ChangeKind.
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
