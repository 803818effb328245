package offline

import (
	"testing"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/internal/lineage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// The first start after `detcdutl recover` leaves a final record without a disk id.
func TestBeginHistory_SurvivesACrashBetweenTheCopies(t *testing.T) {
	log, snapshots := world.NewDisk(), world.NewDisk()
	if err := lineage.Write(log, snapshots, lineage.Record{Final: true}); err != nil {
		t.Fatal(err)
	}
	ports := node.Ports{WALDisk: log, SnapshotDisk: snapshots.Clone()}
	if err := beginHistory(&node.Config{ID: 1, Life: 7}, ports, format.Admission); err != nil {
		t.Fatal(err)
	}
	if found, err := lineage.Read(log, snapshots); err != nil || found.Genesis.IsZero() {
		t.Errorf("the next start finds %+v, %v", found, err)
	}
}

// The old members must obey their dismissal, whichever origin the lost record had.
func TestBeginHistory_WithoutALineageHasAnUnknownOrigin(t *testing.T) {
	disk := world.NewDisk()
	ports := node.Ports{WALDisk: disk, SnapshotDisk: disk}
	if err := beginHistory(&node.Config{ID: 1, Life: 7}, ports, format.Admission); err != nil {
		t.Fatal(err)
	}
	if found, err := lineage.Read(disk, disk); err != nil || found.Genesis.Origin() != 0 {
		t.Errorf("the next start finds %+v, %v", found, err)
	}
}
