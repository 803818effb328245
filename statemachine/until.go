package statemachine

import (
	"errors"
	"io"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
)

var markWithinEntry = mark.Rare("a state is wound back to a revision in the midst of an entry")

// ApplyUntil is Apply for a state that is to end at a revision. Requests of the envelope that come after it are left out. It needs Revision() <= revision.
func (m *Machine) ApplyUntil(revision int64, index, term uint64, e *Envelope) {
	m.applyEnvelope(revision, index, term, e, false)
}

// SnapshotRevision reads the beginning of a snapshot, and returns the revision of its state. Only Restore finds out whether the snapshot is intact.
func SnapshotRevision(r io.Reader, known format.Version) (int64, error) {
	var h *stateHeader
	err := newRecords(func(body []byte) (err error) {
		if body[0] != headItem {
			return damaged("it does not begin with a header")
		}
		if h, err = (&layout{known: known}).header(body[1:]); err != nil {
			return err
		}
		return errReadEnough
	}).readAll(r)
	if !errors.Is(err, errReadEnough) {
		return 0, err
	}
	return h.rev, nil
}

var errReadEnough = errors.New("the rest of the snapshot is not wanted")
