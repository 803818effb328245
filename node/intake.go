package node

import (
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/transfer"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// intake stores another member's state in this member's own form. The stream has all values whole.
// They go to files as they come, so they are never all in memory, and never twice on the disk. At
// the end comes a snapshot that names them. Where the cluster's format version allows no files,
// that is the stream, byte for byte.
//
// An intake that is given up leaves files that nothing leads to, which the collector removes.
// Its methods block, and are for the snapshots' lane.
type intake struct {
	*core
	mark     wal.SnapshotMark
	files    *values.Files
	restorer *statemachine.Restorer
	begun    bool
}

var _ transfer.Intake = (*intake)(nil)

// Write implements transfer.Intake.
func (in *intake) Write(p []byte) (int, error) {
	if !in.begun {
		// The values of two states do not share a file: one of the states will go as a whole.
		in.begun = true
		if err := in.files.Rotate(); err != nil {
			return 0, err
		}
	}
	return in.restorer.Write(p)
}

// Finish implements transfer.Intake.
func (in *intake) Finish() (*transfer.Arrived, error) {
	machine, err := in.restorer.Finish()
	if err == nil {
		err = snapshot.Holds(machine, in.mark)
	}
	if err == nil && machine.Filed() {
		err = writeRest(machine, in.files)
	}
	if err != nil {
		return nil, err
	}
	limits := &in.config.Limits
	content := limits.snapshotOf(machine.Published())
	defer content.Close() // it never fails
	content.Naming = machine.Filed()
	size, err := snapshot.Write(in.ports.SnapshotDisk, in.config.identity(), in.mark,
		named{content, in.files}, limits.snapshotFiles())
	if err != nil {
		return nil, err
	}
	return &transfer.Arrived{Mark: in.mark, Machine: machine, Bytes: size, Files: content.Files()}, nil
}
