package core

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ErrOutdated is wrapped by the error of a member whose build cannot read the cluster's format
// version. The member's disks are intact.
var ErrOutdated = errors.New("this build is too old for the cluster")

// OutdatedError returns an ErrOutdated that names the unreadable data, its version and the remedy.
func OutdatedError(c *Config, subject string, version format.Version) error {
	return fmt.Errorf("%w: %s has format version %d, but this build reads up to version %d. The "+
		"cluster has upgraded to that version, or is about to, because all members supported it, "+
		"and it cannot be downgraded. Start a newer build of detcd on this data directory; the "+
		"data is intact (see docs/upgrading.md#roll-back)",
		ErrOutdated, subject, version, c.KnownFormat)
}

// CheckReadable returns an ErrOutdated if an entry needs a newer format version than KnownFormat.
// A member calls it at startup, before it changes anything on disk.
func (c *Config) CheckReadable(entries []*raftpb.Entry) error {
	for _, e := range entries {
		n := logentry.Needs(e.GetData())
		if e.GetType() == raftpb.EntryNormal && n > c.KnownFormat {
			return OutdatedError(c, fmt.Sprintf("WAL entry %d", e.GetIndex()), n)
		}
	}
	return nil
}

// ExplainOutdated converts an error from reading a snapshot to an ErrOutdated, if the cause is the
// snapshot's format version. It returns other errors unchanged.
func (c *Config) ExplainOutdated(err error) error {
	var newer *format.NewerError
	if errors.As(err, &newer) {
		return OutdatedError(c, "the snapshot", newer.Version)
	}
	return err
}
