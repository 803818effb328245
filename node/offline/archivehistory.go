package offline

import (
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// ReplayObserver reads the revision history of a replay before it is lost.
type ReplayObserver interface {
	// Loaded is called with the state of a full backup. missed is the last point that was replayed
	// if the log from there to this backup is missing, or else zero.
	Loaded(m *statemachine.Machine, at, missed archive.Point)
	// Applied is called before each compaction, and after the last entry. It must not publish.
	Applied(*statemachine.Machine)
	// Mismatched is called if the replayed state, which Applied has seen, is not the leader's.
	Mismatched(*ObjectError)
}

// Replay applies the whole log from the last full backup before a time, or else from the oldest.
// After a gap or a bad object it continues with another full backup, so it may repeat revisions.
// It returns the objects of the selected branch, whose end it may not have reached.
func (s *BucketReader) Replay(since time.Time, outside store.External,
	o ReplayObserver) (*archive.Catalog, error) {
	branch, err := s.selectBranch(RecoveryTarget{})
	if err != nil {
		return nil, err
	}
	return branch, s.replayAll(branch, since, outside, o)
}

func (s *BucketReader) replayAll(catalog *archive.Catalog, since time.Time, outside store.External,
	o ReplayObserver) error {
	var reached archive.Point
	var bad []*ObjectError
	for {
		spans := catalog.Intervals()
		i := slices.IndexFunc(spans, func(span archive.RestorableInterval) bool {
			return span.To.Index > reached.Index
		})
		if i < 0 && reached.Index == 0 {
			return &UnreachableError{Wanted: RecoveryTarget{Index: s.Catalog.End().Index}, Bad: bad}
		} else if i < 0 {
			return nil
		}
		base, end := spans[i].FullBackups[0], spans[i].To
		for _, span := range spans[i:] {
			for _, b := range span.FullBackups {
				if b.Index <= reached.Index || b.Time().Before(since) {
					base, end = b, span.To
				}
			}
		}
		r, err := s.load(base, outside)
		if err == nil {
			var missed archive.Point
			if base.Index > reached.Index {
				missed = reached
			}
			o.Loaded(r.machine, base.Point, missed)
			r.machine.BeforeCompaction(func() { o.Applied(r.machine) })
			err = r.replay(catalog.Trunk().Chain(base.Index), RecoveryTarget{Index: end.Index})
			o.Applied(r.machine)
			if r.point().Index > reached.Index {
				reached = r.point()
			}
		}
		if err == nil && r.mismatch != nil {
			err = r.mismatch
			o.Mismatched(r.mismatch)
		}
		if objectErr, ok := errors.AsType[*ObjectError](err); ok {
			bad = append(bad, objectErr)
			catalog = catalog.Without(objectErr.Object)
			if s.OnSkip != nil {
				s.OnSkip(objectErr)
			}
		} else if err != nil {
			return err
		}
		if err := r.reclaimer.discard(); err != nil {
			return err
		}
	}
}
