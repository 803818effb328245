package wal

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// Salvaged describes the readable part of a WAL.
type Salvaged struct {
	Identity                  Identity
	Incarnation, Term, Commit uint64
	// Damage is the error that stopped the reading, or nil at the end of the WAL.
	Damage error
}

var markSalvagedTail = mark.Rare("a salvaged WAL ends with entries not known to be committed")

// Salvage is like Replay, for a WAL that startup rejects. It visits the valid entries before the
// first damage, including those not yet shown as committed there. A read error counts as damage
// too. Salvage stops at an error from visit, and returns it. It fails with ErrGone if the WAL
// starts later.
func Salvage(d port.Disk, after uint64, visit func(*raftpb.Entry) error) (s Salvaged, err error) {
	return SalvageAfter(d, after, LogEnd{}, visit)
}

// SalvageAfter is like Salvage, but omits an uncommitted tail that contradicts the committed entry,
// as ReplayAfter does.
func SalvageAfter(
	d port.Disk, after uint64, committed LogEnd, visit func(*raftpb.Entry) error,
) (s Salvaged, err error) {
	segments, _, err := listSegments(d)
	if err != nil && len(segments) == 0 {
		return Salvaged{Damage: err}, nil
	}
	s.Damage = err // a segment after these is missing
	first := -1
	for i := len(segments) - 1; i >= 0 && first < 0; i-- {
		h, _, err := peekHeader(d, nil, segments[i])
		if err != nil {
			s.Damage = err
			segments = segments[:i]
		} else if h.state.last <= after {
			first = i
		}
	}
	switch {
	case len(segments) == 0 && s.Damage == nil:
		return s, fmt.Errorf("wal: %w", port.ErrNotExist)
	case len(segments) == 0:
		return s, nil
	case first < 0:
		return s, fmt.Errorf("%w: entry %d", ErrGone, after+1)
	}
	var visitErr error
	re := &replay{disk: d, segments: segments[first:], readBytes: int64(replayReadBytes.Get()),
		salvage: true, emit: func(e *raftpb.Entry) error {
			if e.GetIndex() > after {
				visitErr = visit(e)
			}
			return visitErr
		}}
	if err = re.run(); err == nil {
		_ = re.file.Close() // read-only
	}
	if visitErr != nil {
		return s, visitErr
	}
	s.Identity = re.header.id
	s.Incarnation = re.incarnation
	s.Term = re.state.term
	s.Commit = re.state.commit
	if err != nil {
		s.Damage = err
		markSalvagedTail.HitIf(len(re.entries) > 0)
	}
	return s, re.emitUncommitted(committed)
}
