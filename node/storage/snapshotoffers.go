package storage

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/statemachine"
)

// offers provides the snapshot that Raft may send to a follower, which is always the current state.
type offers struct {
	core.NopTask
	env   *core.Env
	views *state.Views
	// view is the state that was offered to Raft in this turn, or nil. It is held until the turn
	// ends, because Raft emits its MsgSnap in the same turn.
	view *statemachine.View
}

// AfterApply releases the offered view.
func (o *offers) AfterApply(uint64) {
	if o.view != nil {
		o.view.Release()
		o.view = nil
	}
}

// viewAt returns the offered view if it is at index, and nil otherwise. The caller must not release
// it.
func (o *offers) viewAt(index uint64) *statemachine.View {
	if o.view == nil {
		return nil
	}
	if applied, _ := o.view.Applied(); applied != index {
		return nil
	}
	return o.view
}

var markTwoOffers = mark.Rare("Raft requests two snapshots in one turn")

// offer describes the current state to Raft, and holds its view for the rest of the turn.
func (o *offers) offer() (*raftpb.Snapshot, error) {
	o.views.Publish()
	view := o.views.AcquireView()
	index, term := view.Applied()
	if index == 0 {
		view.Release()
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	if o.view != nil {
		markTwoOffers.Hit()
		o.view.Release()
	}
	o.view = view
	cs := &raftpb.ConfState{}
	if err := proto.Unmarshal(view.ConfState(), cs); err != nil {
		panic(fmt.Sprintf("node: own configuration can't be read: %v", err))
	}
	metadata := &raftpb.SnapshotMetadata{Index: new(index), Term: new(term), ConfState: cs}
	return &raftpb.Snapshot{Metadata: metadata}, nil
}
