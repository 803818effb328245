package core

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrStopped is the answer to requests that are under way when a member stops: their outcome is unknown.
var ErrStopped = rpctypes.ErrGRPCStopped

// ErrNotProposed is the answer to a request that found no leader as long as a member waits for one: it has not left this member, and never will. The words are
// etcd's in that case. Its clients make such a request again while their own time lasts, which is safe for this one only.
var ErrNotProposed = status.Error(codes.DeadlineExceeded, "context deadline exceeded")

// ErrElsewhere is the answer to a write that this member can't put into the log any more, as it stops or was removed from the cluster. It certainly had no effect. The words
// are the ones after which etcd's clients make also a write again, at another member.
var ErrElsewhere = status.Error(codes.Unavailable, "there is no connection available")

// ErrDataLost is what a member fails with when a message shows that logs do not fit together: entries that were acknowledged are missing, here or
// in the log that this member leads with. Raft takes for granted that this can't be, and would panic or go on with the wrong log.
var ErrDataLost = errors.New("acknowledged data is missing")

// ErrStaleData is the case of ErrDataLost that proves this member's own disk stale: it lacks what
// the member itself has acknowledged or proposed. Other cases can hit a member whose disk is sound.
var ErrStaleData = fmt.Errorf("%w", ErrDataLost)

const StaleDataAdvice = "If the files it last ran with still exist, put the right data directory " +
	"back in place of this one. Otherwise move this one and its --wal-dir away, and start with " +
	"--repair-from-peers (see docs/disaster-recovery.md#replace-a-member)"
