package core

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
)

// ConfStateOf is raft's configuration of these members. The state's members are its one source.
// What a snapshot or the log says of it is written for older builds and for etcd, and not read.
func ConfStateOf(members []statemachine.MemberInfo) *raftpb.ConfState {
	cs := &raftpb.ConfState{}
	for _, m := range members {
		if m.Learner {
			cs.Learners = append(cs.Learners, m.ID)
		} else {
			cs.Voters = append(cs.Voters, m.ID)
		}
	}
	return cs
}

// EncodeConfState is raft's configuration as a state keeps it.
func EncodeConfState(cs *raftpb.ConfState) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(cs)
	if err != nil {
		panic("node: configuration can't be encoded: " + err.Error())
	}
	return b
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

// ChangeEntry is the entry that a change of the members travels in; encoded is its envelope.
func ChangeEntry(c *statemachine.MemberChange, encoded []byte) *raftpb.Entry {
	data, err := proto.Marshal(&raftpb.ConfChange{Type: raftChange(c.RaftKind()).Enum(), NodeId: new(c.Member.ID), Context: encoded})
	if err != nil {
		panic("node: a configuration change can't be encoded: " + err.Error())
	}
	return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
}
