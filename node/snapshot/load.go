package snapshot

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

var markSnapshotMissing = mark.Rare("the snapshot is missing from which the log goes on")

// OpenMarked is Open for a snapshot that the log goes on from: without it the log is no good.
func OpenMarked(d port.Disk, index, term uint64) (*Reader, error) {
	r, err := Open(d, index, term)
	if errors.Is(err, port.ErrNotExist) {
		markSnapshotMissing.Hit()
		err = &wal.CorruptError{File: Name(index, term), Reason: "this snapshot is missing, but the WAL depends on it"}
	}
	return r, err
}

// LoadWith reads a snapshot file back into a state machine, which may have values outside. It
// returns the size of the file, too. known is the newest format version that is read. It blocks.
func LoadWith(d port.Disk, mark wal.SnapshotMark, maxVersion format.Version, o statemachine.Outside) (*statemachine.Machine, int64, error) {
	r, err := OpenMarked(d, mark.Index, mark.Term)
	if err != nil {
		return nil, 0, err
	}
	machine, err := statemachine.RestoreWith(r, maxVersion, o)
	if err != nil {
		r.Close()
		return nil, 0, err
	}
	if err := r.Close(); err != nil {
		return nil, 0, err
	}
	if err := Holds(machine, mark); err != nil {
		return nil, 0, err
	}
	return machine, r.Size(), nil
}

// Holds returns an error unless a machine has the state of the entry that a snapshot is said to be
// of.
func Holds(machine *statemachine.Machine, mark wal.SnapshotMark) error {
	if index, term := machine.Applied(); index != mark.Index || term != mark.Term {
		return fmt.Errorf("%w: the snapshot of entry %d (term %d) holds the state at entry %d (term %d)", wal.ErrCorrupt, mark.Index, mark.Term, index, term)
	}
	return nil
}

// Files reads a snapshot file, and returns the numbers of the files of values that it names. It
// blocks.
func Files(d port.Disk, index, term uint64, maxVersion format.Version) ([]uint32, error) {
	r, err := Open(d, index, term)
	if err != nil {
		return nil, err
	}
	files, err := statemachine.SnapshotFiles(r, maxVersion)
	return files, errors.Join(err, r.Close())
}
