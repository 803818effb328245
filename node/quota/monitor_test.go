package quota

import (
	"testing"

	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/sim/world"
)

// The measurement does not change while a snapshot is being written, and it does not conclude from
// a difference in free space that the disks are separate.
func TestMeasureDisks_IgnoresUnfinishedSnapshot(t *testing.T) {
	log := emptyWAL{world.NewDisk()}
	snapshots := world.NewDisk()
	snapshots.Spare = 0
	snapshots.Fill(1 << 20)
	before := measureDisks(log, snapshots)
	snapshots.Put(snapshot.Name(9, 2)+".tmp", make([]byte, 900<<10))
	if during := measureDisks(log, snapshots); during != before || during.SeparateWAL {
		t.Errorf("at rest %+v, and now %+v", before, during)
	}
}

type emptyWAL struct{ *world.Disk }

func (emptyWAL) DiskUsage() (total, last int64) { return 0, 0 }
