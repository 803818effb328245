package offline

import (
	"errors"
	"fmt"
	"io"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// replay is a state rebuilt from a snapshot and the entries after it. It does not modify the
// member's disks, and needs about as much memory as the member.
type replay struct {
	*replayer
	machine *statemachine.Machine
	start   snapshot.Info // zero for the start of the WAL
	// snapshotSum detects whether the snapshot was replaced.
	snapshotSum snapshot.Sum
	files       *values.Files
	scratch     scratch
	// readErr is a value read error that does not prove corruption.
	readErr error
}

// LostError is returned for an attempt to restore a state with lost values.
type LostError struct{ statemachine.Loss }

func (e *LostError) Error() string { return fmt.Sprintf("%v (%v)", &e.Loss, e.Values[0].Err) }

// Unwrap returns the read error of the first lost value.
func (e *LostError) Unwrap() error { return e.Values[0].ValueError }

// replayer rebuilds states from a member's disks.
type replayer struct {
	config core.Config
	ports  node.Ports
}

// newReplayer returns a replayer that takes the member's identity from the disks.
func newReplayer(config core.Config, ports node.Ports) (*replayer, error) {
	config.ID, config.ClusterID = 1, 1 // placeholders, which WithDefaults requires
	config, err := config.WithDefaults()
	return &replayer{config: config, ports: ports}, err
}

// replayFrom starts a replay at a snapshot. Values in a truncated or missing file count as damaged.
func (re *replayer) replayFrom(start snapshot.Info) (*replay, error) {
	disk := re.ports.SnapshotDisk
	r := &replay{replayer: re, machine: statemachine.New(), start: start}
	r.scratch.create = re.ports.Scratch
	var id wal.Identity
	if start.Index > 0 {
		file, err := snapshot.OpenMarked(disk, start.Index, start.Term)
		if err != nil {
			return nil, err
		}
		id = file.Identity()
		r.snapshotSum, err = file.Sum()
		if err = errors.Join(err, file.Close()); err != nil {
			return nil, err
		}
	}
	var err error
	r.files, err = values.Open(disk, id, values.Options{})
	if err != nil {
		return nil, err
	}
	if start.Index == 0 {
		r.machine.SetExternal(r.valueStorage())
		return r, nil
	}
	mark := wal.SnapshotMark{Index: start.Index, Term: start.Term}
	r.machine, _, err = snapshot.LoadWith(disk, mark, re.config.KnownFormat, r.valueStorage())
	if err != nil {
		r.close()
		return nil, re.config.ExplainOutdated(err)
	}
	return r, nil
}

// valueStorage reads large values from the member's files, and writes new ones to scratch.
func (r *replay) valueStorage() store.External {
	o := storage.ExternalOf(&r.config.Limits, r.files)
	o.Files = r
	o.FilesAllowed = true
	o.Fits = r.ports.StateFits
	o.Write = func(batch []store.Unwritten) ([]store.Extent, error) {
		kvs := make([][]byte, len(batch))
		for i := range batch {
			kvs[i] = batch[i].KeyValue
		}
		return r.scratch.write(kvs), nil
	}
	o.WriteAging = func(batch *store.Aging) ([]store.Extent, error) {
		return r.scratch.write(batch.KeyValues()), nil
	}
	return o
}

// ReadExtent implements store.ValueFiles.
func (r *replay) ReadExtent(p store.Extent, size int, base func() ([]byte, error)) ([]byte, error) {
	return r.read(p, func() ([]byte, error) { return r.files.ReadExtent(p, size, base) })
}

// ReadPacked implements store.ValueFiles.
func (r *replay) ReadPacked(p store.Extent, size int, base func() ([]byte, error)) ([]byte, error) {
	return r.read(p, func() ([]byte, error) { return r.files.ReadPacked(p, size, base) })
}

// Unpack implements store.ValueFiles.
func (r *replay) Unpack(to, packed []byte, size int) ([]byte, error) {
	return r.files.Unpack(to, packed, size)
}

// read reads an extent from scratch, or else from the member's files.
func (r *replay) read(p store.Extent, fromFiles func() ([]byte, error)) (kv []byte, err error) {
	if r.scratch.contains(p) {
		kv, err = r.scratch.read(p)
	} else {
		kv, err = fromFiles()
	}
	if err != nil && !errors.Is(err, wal.ErrCorrupt) {
		r.readErr = err
	}
	return kv, err
}

// apply applies an entry, stopping at revision until. After a store.ValueError, the state
// may differ from the member's, and must be discarded.
func (r *replay) apply(e *raftpb.Entry, until int64) error {
	err := r.applyTo(r.machine, e, until)
	if err == nil {
		err = r.machine.Shrink()
	}
	if errors.As(err, new(*store.ValueError)) {
		if transient := r.transientError(); transient != nil {
			return fmt.Errorf("WAL entry %d: %w", e.GetIndex(), transient)
		}
		return fmt.Errorf("cannot replay WAL entry %d, which compares or keeps an unreadable "+
			"value: %w", e.GetIndex(), err)
	}
	if err != nil {
		return fmt.Errorf("WAL entry %d: %w", e.GetIndex(), err)
	}
	return nil
}

// replayLog loads the WAL's snapshot, and applies all entries after it.
func (re *replayer) replayLog(log *wal.Recovered) (*replay, error) {
	var start snapshot.Info
	if s := log.Snapshot; s != nil {
		start = snapshot.Info{Index: s.Index, Term: s.Term}
	}
	r, err := re.replayFrom(start)
	if err != nil {
		return nil, fmt.Errorf("load the snapshot: %w", err)
	}
	err = errors.Join(node.CheckRecovered(log, r.machine), re.config.CheckReadable(log.Entries))
	for i := 0; err == nil && i < len(log.Entries); i++ {
		err = r.apply(log.Entries[i], math.MaxInt64)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// findLostValues reads all values, and returns the damaged ones. An error means that the result is
// unknown.
func (r *replay) findLostValues() (statemachine.Loss, error) {
	loss := r.machine.Publish().Loss()
	if !loss.Any() {
		return loss, nil
	}
	if err := r.transientError(); err != nil {
		return statemachine.Loss{}, err
	}
	return loss, nil
}

// transientError returns why unreadable values may still be intact, or nil if they are damaged. A
// running member removes value files, but none that one of its snapshots references. It may,
// however, have replaced the snapshot under the same name.
func (r *replay) transientError() error {
	if r.readErr != nil || r.start.Index == 0 {
		return r.readErr
	}
	file, err := snapshot.Open(r.ports.SnapshotDisk, r.start.Index, r.start.Term)
	if err == nil {
		var sum snapshot.Sum
		sum, err = file.Sum()
		if err = errors.Join(err, file.Close()); err == nil && sum != r.snapshotSum {
			err = errors.New("its snapshot has changed")
		}
	}
	if err != nil {
		r.readErr = fmt.Errorf("the member removed files while they were being read; retry: %w", err)
	}
	return r.readErr
}

// checkOrDropLost returns a LostError if values are lost. With drop, it instead removes them from
// the state, and returns them.
func (r *replay) checkOrDropLost(drop bool) (dropped statemachine.Loss, err error) {
	if dropped, err = r.findLostValues(); err == nil && dropped.Any() && !drop {
		return statemachine.Loss{}, &LostError{dropped}
	}
	r.machine.DropLostValues(dropped)
	return dropped, err
}

// writeTo writes the state to the empty disks of a new member, copying its values to new files.
func (r *replay) writeTo(config core.Config, to node.Ports, term, incarnation uint64) error {
	return r.copyTo(config, to.SnapshotDisk, func(content io.Reader, files *values.Files) error {
		return writeInitialState(config, to, r.machine.Published(), content, files, term, incarnation)
	})
}

// copyTo passes write a snapshot of the state. Reading it copies the values to new files on disk.
func (r *replay) copyTo(
	config core.Config, disk port.Disk, write func(io.Reader, *values.Files) error,
) error {
	files, err := storage.OpenValues(config, disk)
	if err != nil {
		return err
	}
	content := config.Limits.SnapshotOf(r.machine.Publish())
	content.CopyValues = func(kv, base []byte) (store.Extent, bool, error) {
		small := len(kv) < config.Limits.SmallFrom // small values compress poorly
		pieces, isDelta, err := files.Write([]values.Value{{KeyValue: kv, DeltaBase: base}}, small)
		if err != nil {
			return store.Extent{}, false, err
		}
		return pieces[0], isDelta[0], nil
	}
	if err := errors.Join(write(content, files), content.Close()); err != nil {
		return errors.Join(err, files.Undo()) // or each attempt would leave a copy
	}
	return files.Close()
}

func (r *replay) close() {
	_ = r.files.Close() // read-only
	r.scratch.close()
}
