package offlinedir

import (
	"os"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// RestoreContinuous is RestoreBackup for a point in time of a continuous backup. It also returns
// the point in the old cluster that was restored.
func RestoreContinuous(opts RestoreOptions, from *offline.BucketReader,
	moment offline.RecoveryTarget) (result RestoreResult, point archive.Point, err error) {
	opts.State = func(beginning offline.RestoreHooks) (machine *statemachine.Machine, err error) {
		machine, point, err = from.Begin(moment, beginning)
		return machine, err
	}
	result, err = RestoreBackup(opts)
	return result, point, err
}

// VerifyContinuous reads all objects of a backup series, as offline.BucketReader.Verify does.
// Values that exceed the memory budget spill to the temporary directory.
func VerifyContinuous(s *offline.BucketReader) (offline.Replayed, error) {
	return s.Verify(toolResources(os.TempDir()))
}

// RunDrill runs a restore drill with the same resources as VerifyContinuous.
func RunDrill(d *offline.Drill) (series string, restored archive.Point, err error) {
	return d.Run(toolResources(os.TempDir()))
}

// ScratchValues returns value files with the same resources as VerifyContinuous, and a function
// that frees them. They have no names, so even a killed process leaves nothing.
func ScratchValues() (store.External, func(), error) {
	resources := toolResources(os.TempDir())
	return resources.ScratchValues()
}
