package node

import "github.com/detcd/detcd/node/port"

// integrityPorts are the ports of the integrity layer.
type integrityPorts struct {
	Network  port.Network
	Observer Observer
	// SnapshotDisk is only read.
	SnapshotDisk port.Disk
	// ScrubLane verifies checksums and hashes the history. HistoryLane reads values for peers.
	ScrubLane, HistoryLane port.Lane
}
