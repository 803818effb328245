package atrest

import (
	"os"

	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
)

// RestoreShipped is RestoreBackup of a moment of the backups in a bucket, in place of a file. It
// also returns where the old cluster is left.
func RestoreShipped(opts Restoration, from *offline.Shipped,
	at offline.Moment) (result Restored, point archive.Point, err error) {
	opts.State = func(beginning offline.Beginning) (machine *statemachine.Machine, err error) {
		machine, point, err = from.Begin(at, beginning)
		return machine, err
	}
	result, err = RestoreBackup(opts)
	return result, point, err
}

// VerifyShipped reads all objects of a history, as offline.Shipped.Verify does. Values for which
// there is no memory go to a file in the directory for temporary files.
func VerifyShipped(s *offline.Shipped) (offline.Replayed, error) {
	return s.Verify(toolResources(os.TempDir()))
}
