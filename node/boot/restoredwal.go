package boot

import (
	"errors"
	"io"
	"path/filepath"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
)

// Restore scripts for etcd often omit the --wal-dir that the service has. The WAL of a member that
// has never run holds no vote or acknowledgement, and there is no other one, so it is moved.

func (s *Start) defaultWALPath() string {
	return filepath.Join(s.DataDir, datadir.MemberName, datadir.LogName)
}

// hasRestoredWAL reports whether the data directory has the WAL of a restored member that has never
// run, and --wal-dir has none.
func (s *Start) hasRestoredWAL() bool {
	if _, hasWAL := datadir.FindLog(s.FileSystem, s.WALDir); s.WALDir == "" || hasWAL {
		return false
	}
	if _, hasWAL := datadir.FindLog(s.FileSystem, s.defaultWALPath()); hasWAL && s.wasSetAside() {
		return true // as after a salvage
	}
	// A restore writes incarnation 1. So does a new member's first run, but its lineage file then
	// names a cluster history.
	watermark, err := wal.ReadWatermark(s.snapshotDisk())
	if err != nil || watermark == nil || watermark.Incarnation != 1 || watermark.Snapshot == 0 {
		return false
	}
	log := s.FileSystem.Disk(s.defaultWALPath())
	found, err := identity.Read(log, log)
	return err == nil && found.Exists && !found.Final && found.Disk == 0
}

// moveRestoredWAL copies the files, as --wal-dir is usually on another file system. The copy
// appears atomically.
func (s *Start) moveRestoredWAL() error {
	target := filepath.Join(s.WALDir, datadir.LogName)
	tmp := target + ".tmp"
	if err := errors.Join(s.FileSystem.RemoveAll(tmp), s.FileSystem.MakeDir(tmp)); err != nil {
		return err
	}
	from := s.FileSystem.Disk(s.defaultWALPath())
	to := s.FileSystem.Disk(tmp)
	names, err := from.List()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := copyFile(from, to, name); err != nil {
			return err
		}
	}
	if err := to.SyncDir(); err != nil {
		return err
	}
	_ = s.FileSystem.Remove(target) // it is missing or empty; otherwise Move fails
	if err := s.FileSystem.Move(tmp, target); err != nil {
		return err
	}
	s.Logger.Log(port.Info, "moved the WAL of the restored member to --wal-dir", "wal-dir", s.WALDir)
	return s.FileSystem.RemoveAll(s.defaultWALPath())
}

func copyFile(from, to port.Disk, name string) error {
	source, err := from.Open(name)
	if err != nil {
		return err
	}
	defer source.Close() // it was only read
	size, err := source.Size()
	if err != nil {
		return err
	}
	target, err := to.Create(name, size)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(target, 0), io.NewSectionReader(source, 0, size))
	if err == nil {
		err = target.Sync()
	}
	return errors.Join(err, target.Close())
}
