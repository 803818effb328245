package boot

import (
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/storage/datadir"
)

func (s *Start) setAsideMarker() string { return filepath.Join(s.DataDir, datadir.SetAsideName) }

// wasSetAside reports that no member has served here since the data was set aside.
func (s *Start) wasSetAside() bool { return s.FileSystem.Exists(s.setAsideMarker()) }

// enforceSetAside refuses a bootstrap in place of a restore or a join that did not happen. A shadow
// may bootstrap, as it serves only its source's data.
func (s *Start) enforceSetAside(ident Identity) error {
	if len(ident.InitialMembers) == 0 || s.Shadow || !s.wasSetAside() {
		return nil
	}
	return s.refuseEmptyWAL(func() error {
		return fmt.Errorf("the data in %s was set aside, and nothing has replaced it. Restore a "+
			"backup, or join a running cluster with --initial-cluster-state=existing. To bootstrap "+
			"an empty cluster instead, remove %s (see docs/offline.md#set-data-aside)",
			s.DataDir, s.setAsideMarker())
	})
}

// checkOldWAL refuses restored data beside a --wal-dir that the set-aside was not given.
func (s *Start) checkOldWAL() error {
	if s.WALDir == "" || !s.wasSetAside() || datadir.WALDirOf(s.FileSystem, s.DataDir) != "" {
		return nil
	}
	inside, hasInside := datadir.FindLog(s.FileSystem, s.defaultWALPath())
	outside, hasOutside := datadir.FindLog(s.FileSystem, s.WALDir)
	if !hasInside || !hasOutside {
		return nil
	}
	found, err := identity.Read(s.FileSystem.Disk(inside), s.FileSystem.Disk(outside))
	if err == nil && found.Exists && !found.Degraded {
		return nil // moveRestoredWAL was interrupted after its copy
	}
	return fmt.Errorf("the restored WAL is in %s, but %s has a WAL too. Set the data aside again, "+
		"with --wal-dir, and repeat the restore (see docs/offline.md#set-data-aside)", inside, outside)
}

func (s *Start) clearSetAside() error {
	if !s.wasSetAside() {
		return nil
	}
	return s.FileSystem.Remove(s.setAsideMarker())
}
