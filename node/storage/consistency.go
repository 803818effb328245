package storage

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/core"
)

// CheckConsistency compares the records of the latest snapshot with the WAL's, after a turn. The
// collector deletes files by them.
func (s *Storage) CheckConsistency() error {
	snapshots := s.snapshots
	saved := snapshots.log.Snapshot()
	applied, _ := snapshots.env.Machine().Applied()
	var retained core.SavedSnapshot
	if len(snapshots.history.snapshots) > 0 {
		retained = snapshots.history.latest().SavedSnapshot
	}
	switch {
	case s.Transfers().Sender().Active() && !snapshots.env.IsLeader():
		return errors.New("it sends a snapshot, but does not lead")
	case retained != saved:
		return fmt.Errorf("it retains the snapshot %+v, but its WAL names %+v", retained, saved)
	case !snapshots.busy && snapshots.entriesSince != applied-saved.Index:
		return fmt.Errorf("it counts %d entries since snapshot %d, and has applied entry %d",
			snapshots.entriesSince, saved.Index, applied)
	}
	return nil
}
