package snapshot

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Load reads a snapshot that refers to no value files.
//
// Deprecated: Use LoadWith.
func Load(
	d port.Disk, mark wal.SnapshotMark, maxVersion format.Version,
) (*statemachine.Machine, int64, error) {
	return LoadWith(d, mark, maxVersion, statemachine.Outside{})
}
