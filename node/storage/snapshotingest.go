package storage

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// ingest stores a snapshot stream from the leader in the local form. The stream contains all
// values. They are written to value files as they arrive, so they are never all in memory, and
// never on disk twice. A snapshot that references them is written last. If the cluster's format
// version allows no value files, that snapshot is the stream, byte for byte.
//
// An abandoned ingest leaves unreferenced files, which the collector deletes. The methods block,
// and run on SnapshotLane.
type ingest struct {
	env         *core.Env
	ports       *Ports
	mark        wal.SnapshotMark
	files       *values.Files
	restorer    *statemachine.Restorer
	started     bool
	freeAtStart int64 // free bytes at the first Write, or -1 if unknown
}

var _ transfer.Intake = (*ingest)(nil)

// Write implements transfer.Intake.
func (in *ingest) Write(p []byte) (int, error) {
	if !in.started {
		in.started = true
		in.freeAtStart = core.FreeBytes(in.ports.SnapshotDisk)
		if err := in.removeLeftover(); err != nil {
			return 0, err
		}
		// Two states do not share a value file, because one of them will be deleted entirely.
		if err := in.files.Rotate(); err != nil {
			return 0, err
		}
	}
	return in.restorer.Write(p)
}

// removeLeftover deletes the file of an earlier transfer of this snapshot, which Raft did not use.
// The collector would spare it for its name, and delete the value files that it references.
func (in *ingest) removeLeftover() error {
	err := in.ports.SnapshotDisk.Remove(snapshot.Name(in.mark.Index, in.mark.Term))
	if errors.Is(err, port.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return in.ports.SnapshotDisk.SyncDir()
}

// Finish implements transfer.Intake.
func (in *ingest) Finish() (*transfer.Arrived, error) {
	machine, err := in.restorer.Finish()
	if err == nil {
		err = snapshot.CheckMark(machine, in.mark)
	}
	if err == nil && machine.FilesAllowed() {
		err = WriteRest(machine, in.files)
	}
	if err != nil {
		return nil, err
	}
	content := in.env.Config().Limits.SnapshotOf(machine.Published())
	defer content.Close() // never fails
	content.ReferenceFiles = machine.FilesAllowed()
	size, err := WriteSnapshot(in.env.Config(), in.ports.SnapshotDisk, in.mark, content, in.files)
	if err != nil {
		return nil, err
	}
	return &transfer.Arrived{
		Mark:    in.mark,
		Machine: machine,
		Bytes:   size,
		Files:   content.Files(),
	}, nil
}

// shareMemory adapts o for a state that is built while another state takes other bytes of memory.
// fit is Ports.CheckSnapshotMemory.
func shareMemory(other int64, o store.External, fit func(int64) error) store.External {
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
