package offline

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// This file creates clusters from an existing state, such as a backup. Each member is restored
// independently from the same state.

// SetInitialState makes state the initial state of a cluster with the given members. It clears the
// old membership and the cluster version, which the new leader decides again.
func SetInitialState(state *statemachine.Imported, members []core.Peer) {
	state.Index = uint64(len(members)) + 1
	state.Term = core.RestoredEntryTerm
	state.ClusterVersion = ""
	state.Downgrade = statemachine.Downgrade{}
	state.Members = nil
	state.Removed = nil
	voters := &raftpb.ConfState{}
	for _, p := range members {
		state.Members = append(state.Members, logentry.MemberInfo{ID: uint64(p.ID), Name: p.Name, PeerURLs: p.PeerURLs})
		voters.Voters = append(voters.Voters, uint64(p.ID))
	}
	slices.Sort(voters.Voters)
	state.ConfState = core.EncodeConfState(voters)
}

// WriteInitialData writes a member's initial state to the empty disks of to. build creates the
// state, and streams its large values to the member's value files. The machine cannot read those
// values after WriteInitialData returns.
func WriteInitialData(config core.Config, to node.Ports, build func(store.External) (*statemachine.Machine, error)) (err error) {
	return writeInitialData(config, to, 0, build)
}

// writeInitialData is WriteInitialData for a member that starts some terms into its era.
func writeInitialData(config core.Config, to node.Ports, terms uint64,
	build func(store.External) (*statemachine.Machine, error)) (err error) {
	if config, err = config.WithDefaults(); err != nil {
		return err
	}
	files, err := storage.OpenValues(config, to.SnapshotDisk)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	outside := storage.ExternalOf(&config.Limits, files)
	outside.FilesAllowed = true
	machine, err := build(outside)
	if err != nil {
		return err
	}
	err = storage.WriteRest(machine, files)
	if err == nil && len(files.List()) == 0 {
		// An existing file permits the member to use value files. It may have less memory than this
		// process.
		_, _, err = files.Write([]values.Value{{}}, true)
	}
	if err != nil {
		return err
	}
	view := machine.Publish()
	content := config.Limits.SnapshotOf(view)
	content.ReferenceFiles = true
	defer content.Close() // never fails
	return writeInitialState(config, to, view, content, files, core.FirstTermOf(view)+terms, 1)
}

// writeInitialState writes a snapshot of view, and a WAL that continues from it with the given term
// and incarnation.
func writeInitialState(config core.Config, to node.Ports, view *statemachine.View, content io.Reader, files *values.Files,
	term, incarnation uint64) error {
	mark := wal.SnapshotMark{ConfState: view.ConfState()}
	mark.Index, mark.Term = view.Applied()
	if _, err := storage.WriteSnapshot(&config, to.SnapshotDisk, mark, content, files); err != nil {
		return fmt.Errorf("write a snapshot: %w", err)
	}
	// An empty record shows a later repair that the data has no cluster history yet. It replaces
	// any older record.
	if err := identity.Write(to.WALDisk, to.SnapshotDisk, identity.Record{}); err != nil {
		return fmt.Errorf("write the lineage: %w", err)
	}
	log, _, err := wal.Open(to.WALDisk, config.Identity(), wal.Options{SegmentBytes: config.SegmentBytes})
	if err != nil {
		return fmt.Errorf("create the WAL: %w", err)
	}
	return writeAndCloseWAL(log, wal.Batch{
		Snapshot:    &mark,
		HardState:   &raftpb.HardState{Term: &term, Vote: new(uint64), Commit: &mark.Index},
		Incarnation: incarnation,
	}, to.SnapshotDisk)
}
