package integrity

import (
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Ports are the ports of the integrity layer.
type Ports struct {
	Network  port.Network
	Observer core.Observer
	// SnapshotDisk is only read.
	SnapshotDisk port.Disk
	// ScrubLane verifies checksums and hashes the history.
	ScrubLane port.Lane
	// HistoryLane reads values for peers.
	HistoryLane port.Lane
}
