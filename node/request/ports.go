package request

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// Ports are the ports of the request layer.
type Ports struct {
	Network port.Network
	// ValueLane reads the values that a write waits for.
	ValueLane port.Lane
	// WallClock timestamps batches. It may be nil.
	WallClock port.WallClock
	// TraceRead is node.Ports.TraceRead. It may be nil.
	TraceRead func() (confirmed func(index uint64))
}

// Hooks are the calls that the request layer makes to other layers.
type Hooks struct {
	// HasStarted reports whether a member is known to have had a log.
	HasStarted func(id port.MemberID) bool
	// LogSuspect reports that this member may run on an old copy of its data.
	LogSuspect func() bool
	// CannotApply returns an error if a read should not wait for this member's disk to recover, as
	// another member would serve it. retries is its Rank.Retries.
	CannotApply func(retries bool) error
	// Successor returns the follower that should lead next, or 0.
	Successor func() port.MemberID
	// StillExpired reports whether the leader may still revoke these leases.
	StillExpired func(leases []int64) bool
	// TrimCheckpoints removes the checkpoints of revoked leases, and reports whether it did.
	TrimCheckpoints func([]*pb.InternalRaftRequest) bool
	// AwaitCompaction calls done once a compaction has freed its memory.
	AwaitCompaction func(revision int64, done func())
	// AwaitValue calls done once a damaged value is repaired or given up.
	AwaitValue func(v *store.ValueError, done func())
	// ReadAtSource takes over a linearizable read in a shadow cluster.
	ReadAtSource func(done func(*statemachine.View, error))
}
