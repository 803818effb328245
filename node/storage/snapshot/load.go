package snapshot

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

var markSnapshotMissing = mark.Rare("the snapshot that the WAL depends on is missing")

// OpenMarked is like Open, for a snapshot that the WAL depends on. A missing file is corruption.
func OpenMarked(d port.Disk, index, term uint64) (*Reader, error) {
	r, err := Open(d, index, term)
	if errors.Is(err, port.ErrNotExist) {
		markSnapshotMissing.Hit()
		err = &wal.CorruptError{File: Name(index, term), Reason: "this snapshot is missing, but the WAL depends on it"}
	}
	return r, err
}

// LoadWith restores a state machine from a snapshot file, which may reference value files. It also
// returns the file size. maxVersion is the newest accepted format version. It blocks.
func LoadWith(d port.Disk, mark wal.SnapshotMark, maxVersion format.Version, o store.External) (*statemachine.Machine, int64, error) {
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
	if err := CheckMark(machine, mark); err != nil {
		return nil, 0, err
	}
	return machine, r.Size(), nil
}

// CheckMark returns an error unless the machine's applied index and term match mark.
func CheckMark(machine *statemachine.Machine, mark wal.SnapshotMark) error {
	if index, term := machine.Applied(); index != mark.Index || term != mark.Term {
		return fmt.Errorf("%w: the snapshot of entry %d (term %d) holds the state at entry %d (term %d)", wal.ErrCorrupt, mark.Index, mark.Term, index, term)
	}
	return nil
}

// Files returns the numbers of the value files that a snapshot references. It blocks.
func Files(d port.Disk, index, term uint64, maxVersion format.Version) ([]uint32, error) {
	r, err := Open(d, index, term)
	if err != nil {
		return nil, err
	}
	files, err := statemachine.SnapshotFiles(r, maxVersion)
	return files, errors.Join(err, r.Close())
}
