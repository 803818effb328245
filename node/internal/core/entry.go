package core

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// DecodeEntry returns what an entry of the log proposes; nil for one that has no effect, such as raft writes at the beginning of a term. known is the newest format version that is read.
func DecodeEntry(e *raftpb.Entry, known format.Version) (envelope *statemachine.Envelope, err error) {
	if e.GetType() != raftpb.EntryNormal {
		cc := &raftpb.ConfChange{}
		if err = proto.Unmarshal(e.GetData(), cc); err == nil {
			envelope, err = statemachine.DecodeChange(ChangeKind(cc.GetType()), cc.GetNodeId(), cc.GetContext(), known)
		}
	} else if len(e.GetData()) > 0 {
		envelope, err = statemachine.Decode(e.GetData(), known)
		if err == nil && envelope.Change != nil {
			envelope = nil // such a change is raft's too, and this entry is none of raft's
		}
	}
	return envelope, err
}

// ChangeEntry is the entry that a change of the members travels in; encoded is its envelope.
func ChangeEntry(c *statemachine.MemberChange, encoded []byte) *raftpb.Entry {
	data, err := proto.Marshal(&raftpb.ConfChange{Type: raftChange(c.RaftKind()).Enum(), NodeId: new(c.Member.ID), Context: encoded})
	if err != nil {
		panic("node: a configuration change can't be encoded: " + err.Error())
	}
	return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
}

// ChangeKind is what the state machine calls a change of raft's configuration.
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

// raftChange is the reverse of changeKind.
func raftChange(kind statemachine.MemberChangeKind) raftpb.ConfChangeType {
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
