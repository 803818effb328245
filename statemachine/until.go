package statemachine

import (
	"bufio"
	"io"

	"github.com/cespare/xxhash/v2"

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
	s := &restorer{in: bufio.NewReaderSize(r, 512), digest: xxhash.New(), known: known}
	if err := s.magic(); err != nil {
		return 0, err
	}
	body, err := s.record()
	if err != nil {
		return 0, err
	}
	if body[0] != headItem {
		return 0, damaged("it does not begin with its head")
	}
	h, err := s.header(body[1:])
	if err != nil {
		return 0, err
	}
	return h.rev, nil
}
