package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
)

// ErrUnfinished: data was being exchanged in the directory when somebody cut that off. Nothing was touched.
var ErrUnfinished = errors.New("replacing the data in this directory was interrupted; the next " +
	"start of the member completes it")

// Places are the directories of a member's log and snapshots.
type Places struct {
	Log, Snapshots string
	Lived          bool // as Dir.Lived
}

// Look finds a member's data without changing anything. walDir is as Options.WALDir. Errors are those
// of Open, and ErrUnfinished.
func Look(system Files, path, walDir string) (p Places, err error) {
	on := files{system}
	found, err := on.examine(path, false)
	if err != nil {
		return p, err
	}
	if found.fresh {
		return p, Used(on, path)
	}
	if on.Exists((&exchange{dir: path, beside: found.beside}).path(readyName)) {
		return p, fmt.Errorf("%s: %w", path, ErrUnfinished)
	}
	p.Log, err = on.placeLog(path, walDir, found)
	p.Snapshots, p.Lived = filepath.Join(path, MemberName, SnapshotName), found.about.Lived
	return p, err
}
