package boot

import (
	"cmp"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/format"
)

// The new directory of a new cluster has the file names of format.FileNames from the start. Any
// other directory waits for its cluster (node/storage/filenames.go), so that a member that
// joins during a rolling upgrade can be rolled back with the others.

// chooseFileNames configures which file names a member uses, and how it upgrades them.
func (s *Start) chooseFileNames(c *core.Config, ports *node.Ports) error {
	// A --wal-dir can outlast a data directory that is lost or not mounted.
	bootstraps := !s.Dir.Existed() && !s.identityKnown && len(c.Bootstrap) > 0 && s.emptyWAL()
	if bootstraps && cmp.Or(c.KnownFormat, format.Newest) >= format.FileNames {
		if err := s.Dir.RaiseFormat(); err != nil {
			return err
		}
	}
	c.NewFileNames = s.Dir.FormatRaised()
	if ports.RaiseDirFormat == nil {
		ports.RaiseDirFormat = s.Dir.RaiseFormat
	}
	return nil
}

// renameFiles gives the new names to the WAL that a tool has written into a new directory.
func renameFiles(m FileSystem, dir *datadir.Dir) error {
	if err := dir.RaiseFormat(); err != nil {
		return err
	}
	return wal.Rename(m.Disk(dir.LogPath()))
}
