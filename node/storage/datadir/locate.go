package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
)

// ErrUnfinished means that an Exchange was interrupted. Nothing was changed.
var ErrUnfinished = errors.New("replacing the data in this directory was interrupted; the next " +
	"start of the member completes it")

// Locations are the directories of a member's WAL and snapshots.
type Locations struct {
	Log, Snapshots string
	HasRun         bool // as Dir.HasRun
}

// Locate locates a member's data without changing anything. walDir is Options.WALDir. It returns
// the errors of Open, and ErrUnfinished.
func Locate(base Files, path, walDir string) (p Locations, err error) {
	fsys := files{base}
	l, err := fsys.readLayout(path, false)
	if err != nil {
		return p, err
	}
	if l.isNew {
		return p, CheckMemberDir(fsys, path)
	}
	if fsys.Exists((&exchange{dir: path, legacyLayout: l.legacy}).path(readyName)) {
		return p, fmt.Errorf("%s: %w", path, ErrUnfinished)
	}
	p.Log, err = fsys.locateWAL(path, walDir, l)
	p.Snapshots = filepath.Join(path, MemberName, SnapshotName)
	p.HasRun = l.format.HasRun
	return p, err
}
