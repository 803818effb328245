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
