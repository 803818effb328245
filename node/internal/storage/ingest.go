package storage

import (
	"fmt"

	"github.com/detcd/detcd/node/internal/core"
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
	env      *core.Env
	ports    *Ports
	mark     wal.SnapshotMark
	files    *values.Files
	restorer *statemachine.Restorer
	begun    bool
	room     int64 // on the disk when it began; -1: not known
}

var _ transfer.Intake = (*intake)(nil)

// beside is where a state has its values while it is built beside another one, which takes so many
// bytes of memory. fit is Ports.BothFit.
func beside(other int64, o statemachine.Outside, fit func(int64) error) statemachine.Outside {
	if o.Budget > 0 {
		o.Budget = max(1, o.Budget-other)
		o.History = min(o.History, o.Budget)
	}
	if fit != nil {
		o.Fits = func(bytes int64) error {
			if err := fit(other + bytes); err != nil {
				return fmt.Errorf("%w: %w", transfer.ErrNoMemory, err)
			}
			return nil
		}
	}
	return o
}

// Write implements transfer.Intake.
func (in *intake) Write(p []byte) (int, error) {
	if !in.begun {
		// The values of two states do not share a file: one of the states will go as a whole.
		in.begun, in.room = true, core.FreeBytes(in.ports.SnapshotDisk)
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
		err = WriteRest(machine, in.files)
	}
	if err != nil {
		return nil, err
	}
	content := in.env.Config().Limits.SnapshotOf(machine.Published())
	defer content.Close() // it never fails
	content.Naming = machine.Filed()
	size, err := WriteSnapshot(in.env.Config(), in.ports.SnapshotDisk, in.mark, content, in.files)
	if err != nil {
		return nil, err
	}
	return &transfer.Arrived{Mark: in.mark, Machine: machine, Bytes: size, Files: content.Files()}, nil
}
