package atrest

import (
	"os"

	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
)

// RestoreShipped is RestoreBackup for a point in time of a continuous backup. It also returns the
// point in the old cluster that was restored.
func RestoreShipped(opts Restoration, from *offline.Shipped,
	moment offline.Moment) (result Restored, point archive.Point, err error) {
	opts.State = func(beginning offline.Beginning) (machine *statemachine.Machine, err error) {
		machine, point, err = from.Begin(moment, beginning)
		return machine, err
	}
	result, err = RestoreBackup(opts)
	return result, point, err
}

// VerifyShipped reads all objects of a backup series, as offline.Shipped.Verify does. Values that
// exceed the memory budget spill to the temporary directory.
func VerifyShipped(s *offline.Shipped) (offline.Replayed, error) {
	return s.Verify(toolResources(os.TempDir()))
}

// RunDrill runs a restore drill with the same resources as VerifyShipped.
func RunDrill(d *offline.Drill) (series string, restored archive.Point, err error) {
	return d.Run(toolResources(os.TempDir()))
}
