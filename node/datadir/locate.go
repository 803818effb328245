package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
)

// ErrUnfinished means that an Exchange was interrupted. Nothing was changed.
var ErrUnfinished = errors.New("replacing the data in this directory was interrupted; the next " +
	"start of the member completes it")

// Places are the directories of a member's WAL and snapshots.
type Places struct {
	Log, Snapshots string
	Lived          bool // as Dir.Lived
}

// Look locates a member's data without changing anything. walDir is Options.WALDir. It returns the
// errors of Open, and ErrUnfinished.
func Look(base Files, path, walDir string) (p Places, err error) {
	fsys := files{base}
	l, err := fsys.readLayout(path, false)
	if err != nil {
		return p, err
	}
	if l.isNew {
		return p, Used(fsys, path)
	}
	if fsys.Exists((&exchange{dir: path, legacyLayout: l.legacy}).path(readyName)) {
		return p, fmt.Errorf("%s: %w", path, ErrUnfinished)
	}
	p.Log, err = fsys.locateWAL(path, walDir, l)
	p.Snapshots = filepath.Join(path, MemberName, SnapshotName)
	p.Lived = l.format.Lived
	return p, err
}
