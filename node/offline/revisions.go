package offline

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Revisions chooses the first revision of a new cluster. By default the cluster skips revisions by
// itself when it starts, and keeps its revision history (statemachine/gap.go).
type Revisions struct {
	// KeepRevisions continues at the restored revision.
	KeepRevisions bool
	// KnownRevision is the highest revision that was seen elsewhere, such as in later backups.
	KnownRevision int64
	// RevisionBump, unless 0, is added to the revision, and all earlier revisions are compacted.
	RevisionBump int64
	// StartRevision, unless 0, is the first revision, and all earlier ones are compacted. It must
	// exceed the restored revision. With RevisionBump, the higher result applies instead.
	StartRevision int64
	// Now is the tool's time. It decides the first revision in a held format (heldformat.go).
	Now time.Time
}

// chosen reports whether the operator has chosen the first revision.
func (r Revisions) chosen() bool {
	return r.KeepRevisions || r.RevisionBump != 0 || r.StartRevision != 0
}

// skip applies RevisionBump and StartRevision to a restored revision.
func (r Revisions) skip(restored int64) (int64, error) {
	if r.RevisionBump == 0 && r.StartRevision != 0 && r.StartRevision <= restored {
		return 0, fmt.Errorf("--start-revision %d does not exceed the restored revision %d: use "+
			"auto, or the revision that the first member's restore has printed",
			r.StartRevision, restored)
	}
	return max(r.RevisionBump, r.StartRevision-restored), nil
}

// ScheduleGap makes a new cluster skip revisions when it starts, unless its first revision is
// chosen otherwise.
func (r Revisions) ScheduleGap(m *statemachine.Machine) {
	if r.chosen() || format.Newest < format.Gaps {
		m.CancelGap()
		return
	}
	m.ScheduleGap(r.KnownRevision)
}

// checkNotSkipped returns an error if a replay has passed its target revision in a gap.
func checkNotSkipped(m *statemachine.Machine, target RecoveryTarget) error {
	if g, skipped := m.Gaps().Containing(target.Revision); skipped {
		return fmt.Errorf("this cluster skipped %v when it was restored or recovered. Use "+
			"--to-revision %d for the data that it began with, or the lost cluster's backups",
			target, g.Next)
	}
	return nil
}
