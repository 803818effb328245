package core

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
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

// ErrOutdated is what errors.Is finds where a member can't go on because its build does not read the format version that its cluster has come to. Nothing on
// its disks is wrong.
var ErrOutdated = errors.New("this build is too old for the cluster")

// OutdatedError says which format version was found, and what to do.
func OutdatedError(c *Config, what string, version format.Version) error {
	return fmt.Errorf("%w: %s has format version %d, but this build reads up to version %d. The "+
		"cluster has upgraded to that version, or is about to, because all members supported it, "+
		"and it cannot be downgraded. Start a newer build of detcd on this data directory; the "+
		"data is intact (see docs/upgrading.md#roll-back)",
		ErrOutdated, what, version, c.KnownFormat)
}

// CheckReadable refuses a log with entries of a version that this build does not read. Nothing was changed on the disk yet.
func (c *Config) CheckReadable(entries []*raftpb.Entry) error {
	for _, e := range entries {
		if n := statemachine.Needs(e.GetData()); e.GetType() == raftpb.EntryNormal && n > c.KnownFormat {
			return OutdatedError(c, fmt.Sprintf("WAL entry %d", e.GetIndex()), n)
		}
	}
	return nil
}

// ExplainOutdated makes the error of reading a snapshot that of this package, if all that is wrong is its version.
func (c *Config) ExplainOutdated(err error) error {
	var newer *format.NewerError
	if errors.As(err, &newer) {
		return OutdatedError(c, "the snapshot", newer.Version)
	}
	return err
}
