package disk

import (
	"io/fs"
	"path/filepath"

	"github.com/detcd/detcd/node/storage/datadir"
)

// FindLog returns a member's WAL, given its data directory, a copy of one, or its WAL directory. It
// changes nothing and takes no lock.
func FindLog(path string) (*FileDisk, error) {
	dir, ok := datadir.FindLog(System, path)
	if !ok {
		return nil, &Error{Op: "find the WAL in", Path: path, Err: fs.ErrNotExist}
	}
	return &FileDisk{dir: dir, readOnly: true}, nil
}

// Peek returns a member's WAL and snapshots, given its data directory or a copy of one. walDir is
// needed only if a separate WAL directory has moved. Peek changes nothing and takes no lock.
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
	_, snapshots = PeekWithoutLog(path)
	return log, snapshots, nil
}

// PeekWithoutLog is Peek for a member whose WAL is lost. The returned WAL disk is empty.
func PeekWithoutLog(path string) (log, snapshots *FileDisk) {
	dir := filepath.Join(path, datadir.MemberName, datadir.SnapshotName)
	return &FileDisk{dir: filepath.Join(dir, "no WAL"), readOnly: true}, &FileDisk{dir: dir, readOnly: true}
}
