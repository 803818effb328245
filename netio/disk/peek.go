package disk

import (
	"io/fs"
	"path/filepath"

	"github.com/detcd/detcd/node/datadir"
)

// FindLog returns the log of a member, given its data directory, or a copy of one, or the directory
// for its log. It looks only, and takes no lock.
func FindLog(path string) (*FileDisk, error) {
	dir, ok := datadir.FindLog(System, path)
	if !ok {
		return nil, &Error{Op: "find the WAL in", Path: path, Err: fs.ErrNotExist}
	}
	return &FileDisk{dir: dir}, nil
}

// Peek returns the log and the snapshots of a member, given its data directory, or a copy of one. walDir is the directory of the log, if that is apart and not where the member had it. It looks
// only, takes no lock, and makes nothing.
func Peek(path, walDir string) (log, snapshots *FileDisk, err error) {
	if walDir == "" {
		walDir = datadir.WALDirOf(System, path)
	}
	if walDir == "" {
		walDir = path
	}
	if log, err = FindLog(walDir); err != nil {
		return nil, nil, err
	}
	return log, &FileDisk{dir: filepath.Join(path, datadir.MemberName, datadir.SnapshotName)}, nil
}

// PeekWithoutLog is Peek for a member whose log is lost: in place of that there is a disk without
// files.
func PeekWithoutLog(path string) (log, snapshots *FileDisk) {
	dir := filepath.Join(path, datadir.MemberName, datadir.SnapshotName)
	return &FileDisk{dir: filepath.Join(dir, "no WAL"), readOnly: true}, &FileDisk{dir: dir, readOnly: true}
}
