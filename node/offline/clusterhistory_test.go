package offline

import (
	"testing"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// The first start after `detcdutl recover` leaves a final record without a disk id.
func TestBeginHistory_SurvivesACrashBetweenTheCopies(t *testing.T) {
	log, snapshots := world.NewDisk(), world.NewDisk()
	if err := identity.Write(log, snapshots, identity.Record{Final: true}); err != nil {
		t.Fatal(err)
	}
	ports := node.Ports{WALDisk: log, SnapshotDisk: snapshots.Clone()}
	if err := beginHistory(&core.Config{ID: 1, RunID: 7}, ports, format.Admission); err != nil {
		t.Fatal(err)
	}
	if found, err := identity.Read(log, snapshots); err != nil || found.Genesis.IsZero() {
		t.Errorf("the next start finds %+v, %v", found, err)
	}
}

// The old members must obey their dismissal, whichever origin the lost record had.
func TestBeginHistory_WithoutALineageHasAnUnknownOrigin(t *testing.T) {
	disk := world.NewDisk()
	ports := node.Ports{WALDisk: disk, SnapshotDisk: disk}
	if err := beginHistory(&core.Config{ID: 1, RunID: 7}, ports, format.Admission); err != nil {
		t.Fatal(err)
	}
	if found, err := identity.Read(disk, disk); err != nil || found.Genesis.Origin() != 0 {
		t.Errorf("the next start finds %+v, %v", found, err)
	}
}
