package core

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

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
