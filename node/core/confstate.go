package core

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/logentry"
)

// ConfStateOf returns the Raft configuration for a list of members. The state machine's member list
// is the only source of that configuration. The copies in snapshots and in the WAL are written for
// older builds and for etcd, and are not read.
func ConfStateOf(members []logentry.MemberInfo) *raftpb.ConfState {
	cs := &raftpb.ConfState{}
	for _, m := range members {
		if !m.Votes() {
			cs.Learners = append(cs.Learners, m.ID)
		} else {
			cs.Voters = append(cs.Voters, m.ID)
		}
	}
	return cs
}

// EncodeConfState returns the deterministic encoding of cs that the state machine stores.
func EncodeConfState(cs *raftpb.ConfState) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(cs)
	if err != nil {
		panic("node: configuration can't be encoded: " + err.Error())
	}
	return b
}
