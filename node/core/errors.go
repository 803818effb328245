package core

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrStopped is returned for requests that are in flight when the member stops. Their outcome is
// unknown.
var ErrStopped = rpctypes.ErrGRPCStopped

// ErrNotProposed is returned for a request that timed out waiting for a leader. It has not left
// this member, and never will. The text is etcd's for this case. etcd's clients retry such a
// request until their own deadline, which is safe only because it was not proposed.
var ErrNotProposed = status.Error(codes.DeadlineExceeded, "context deadline exceeded")

// ErrNotProposable is returned for a write that this member can no longer propose, because it is
// stopping or was removed. The write had no effect. With this text, etcd's clients retry even a
// write at another member.
var ErrNotProposable = status.Error(codes.Unavailable, "there is no connection available")

// ErrDataLost halts a member when a message shows that acknowledged entries are missing from its
// log or its leader's. Raft assumes that this cannot happen, and would panic or
// continue with the wrong log.
var ErrDataLost = errors.New("acknowledged data is missing")

// ErrStaleData is the case of ErrDataLost that bars this member's disk from its cluster: it lacks
// entries that the member acknowledged or proposed, or a quorum continued without its entries.
var ErrStaleData = fmt.Errorf("%w", ErrDataLost)

// StaleDataAdvice explains how to recover from ErrStaleData.
const StaleDataAdvice = "If the files it last ran with still exist, put the right data directory " +
	"back in place of this one. Otherwise move this one and its --wal-dir away, and start with " +
	"--repair-from-peers (see docs/disaster-recovery.md#replace-a-member). That needs a quorum: " +
	"if several members were put back from copies, see " +
	"docs/disaster-recovery.md#restore-from-volume-snapshots"

// ErrReopen halts a member whose WAL has recorded a received snapshot that does not fit in memory
// beside the old state. Opening the member again loads only the new state.
var ErrReopen = errors.New("the member must restart to load the snapshot that it has received")
