package node

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// This file is for clusters that begin with a state, such as a backup's. Each member is given the same state, on a machine of its own, and none knows of the others yet.

// beganTerm is raft's term of the entry that such a state is as of. It is higher than that of the entries that found an empty cluster. So a member that is started
// with an empty disk by mistake founds nothing, and is let in by a leader. The cluster's own terms are far higher: see era.go.
const beganTerm = firstTerm + 1

// BeginWith makes a state the beginning of a cluster with these members. Whoever belonged to the old cluster is forgotten, and so is what that one had agreed on as a cluster: its version. The
// leader finds a new one.
func BeginWith(state *statemachine.Imported, members []Peer) {
	state.Index, state.Term = uint64(len(members))+1, beganTerm
	state.ClusterVersion, state.Downgrade = "", statemachine.Downgrade{}
	state.Members, state.Removed = nil, nil
	voters := &raftpb.ConfState{}
	for _, p := range members {
		state.Members = append(state.Members, statemachine.MemberInfo{ID: uint64(p.ID), Name: p.Name, PeerURLs: p.PeerURLs})
		voters.Voters = append(voters.Voters, uint64(p.ID))
	}
	slices.Sort(voters.Voters)
	state.ConfState = encodeConfState(voters)
}

// WriteBeginning writes a state as all that a member has, to disks that are empty. Of to, the disks are used.
func WriteBeginning(config Config, machine *statemachine.Machine, to Ports) error {
	config, err := config.WithDefaults()
	if err != nil {
		return err
	}
	view := machine.Published()
	index, term := view.Applied()
	mark := wal.SnapshotMark{Index: index, Term: term, ConfState: view.ConfState()}
	content := config.Limits.snapshotOf(view)
	_, err = snapshot.Write(to.SnapshotDisk, config.identity(), mark, content, config.Limits.snapshotFiles())
	if err = errors.Join(err, content.Close()); err != nil {
		return fmt.Errorf("write a snapshot: %w", err)
	}
	log, _, err := wal.Open(to.WALDisk, config.identity(), wal.Options{SegmentBytes: config.SegmentBytes})
	if err != nil {
		return fmt.Errorf("make a log: %w", err)
	}
	return finishLog(log, wal.Batch{
		Snapshot: &mark, HardState: &raftpb.HardState{Term: new(firstTermOf(view)), Vote: new(uint64), Commit: &index}, Incarnation: 1,
	}, to.SnapshotDisk)
}
