package offline

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// replay is a state that a tool makes of a member's disks: a snapshot, and entries after it. It
// changes nothing on these disks, and takes about as much memory as the member does.
type replay struct {
	*replayer
	machine *statemachine.Machine
	start   snapshot.Info // zero: the beginning of the log
	// snapshotSum tells that snapshot from one that is written in its place.
	snapshotSum snapshot.Sum
	files       *values.Files
	scratch     scratch
	// readErr is why a value could not be read of which nobody knows that it is damaged.
	readErr error
}

// LostError refuses to begin anything with a state that has lost values.
type LostError struct{ statemachine.Loss }

func (e *LostError) Error() string { return fmt.Sprintf("%v (%v)", &e.Loss, e.Values[0].Err) }

// Unwrap returns why the first of them can't be read.
func (e *LostError) Unwrap() error { return e.Values[0].ValueError }

// replayer reads a member's disks.
type replayer struct {
	config node.Config
	ports  node.Ports
}

// newReplayer is for disks that say themselves whose they are.
func newReplayer(config node.Config, ports node.Ports) (*replayer, error) {
	config.ID, config.ClusterID = 1, 1 // any: it takes some to have the defaults set
	config, err := config.WithDefaults()
	return &replayer{config: config, ports: ports}, err
}

// replayFrom begins a replay. Values in a file that is cut or missing count as damaged.
func (c *replayer) replayFrom(start snapshot.Info) (*replay, error) {
	disk := c.ports.SnapshotDisk
	r := &replay{replayer: c, machine: statemachine.New(), start: start}
	r.scratch.create = c.ports.Scratch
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
	if r.files, err = values.Open(disk, id, values.Options{}); err != nil {
		return nil, err
	}
	if start.Index == 0 {
		r.machine.KeepOutside(r.valueStorage())
		return r, nil
	}
	mark := wal.SnapshotMark{Index: start.Index, Term: start.Term}
	if r.machine, _, err = snapshot.LoadWith(disk, mark, c.config.KnownFormat, r.valueStorage()); err != nil {
		r.close()
		return nil, c.config.ExplainOutdated(err)
	}
	return r, nil
}

// valueStorage is where the machine has its large values: in the member's files, and in the scratch.
func (r *replay) valueStorage() statemachine.Outside {
	o := node.OutsideOf(&r.config.Limits, r.files)
	o.Files, o.Filed, o.Fits = r, true, r.ports.StateFits
	o.Write = func(batch []statemachine.Unwritten) ([]statemachine.Piece, error) {
		kvs := make([][]byte, len(batch))
		for i := range batch {
			kvs[i] = batch[i].KeyValue
		}
		return r.scratch.write(kvs), nil
	}
	o.WriteAging = func(batch *statemachine.Aging) ([]statemachine.Piece, error) {
		return r.scratch.write(batch.KeyValues()), nil
	}
	return o
}

// ReadPiece implements statemachine.ValueFiles.
func (r *replay) ReadPiece(p statemachine.Piece, size int, base func() ([]byte, error)) (kv []byte, err error) {
	if r.scratch.contains(p) {
		kv, err = r.scratch.read(p)
	} else {
		kv, err = r.files.ReadPiece(p, size, base)
	}
	if err != nil && !errors.Is(err, wal.ErrCorrupt) {
		r.readErr = err
	}
	return kv, err
}

// apply applies an entry, up to a revision. After a statemachine.ValueError the entry has done what
// it may not have done on the member, and the state is of no use.
func (r *replay) apply(e *raftpb.Entry, until int64) error {
	err := r.applyTo(r.machine, e, until)
	if err == nil {
		err = r.machine.Shrink()
	}
	if errors.As(err, new(*statemachine.ValueError)) {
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

// replayLog makes the state of a log's snapshot and of all entries after it.
func (c *replayer) replayLog(log *wal.Recovered) (*replay, error) {
	var start snapshot.Info
	if s := log.Snapshot; s != nil {
		start = snapshot.Info{Index: s.Index, Term: s.Term}
	}
	r, err := c.replayFrom(start)
	if err != nil {
		return nil, fmt.Errorf("load the snapshot: %w", err)
	}
	err = errors.Join(node.CheckRecovered(log, r.machine), c.config.CheckReadable(log.Entries))
	for i := 0; err == nil && i < len(log.Entries); i++ {
		err = r.apply(log.Entries[i], math.MaxInt64)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// findLostValues reads all values, and returns those that are damaged. An error says that it can't tell.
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

// transientError says why values that could not be read may be intact all the same; nil: they are damaged.
// A member that runs removes files, but none that a snapshot on its disk names. It may have written
// another snapshot under the same name.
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

// checkOrDropLost refuses a state that has lost values with a LostError. With drop it has the state do without
// them, and returns them.
func (r *replay) checkOrDropLost(drop bool) (dropped statemachine.Loss, err error) {
	if dropped, err = r.findLostValues(); err == nil && dropped.Any() && !drop {
		return statemachine.Loss{}, &LostError{dropped}
	}
	r.machine.Drop(dropped)
	return dropped, err
}

// writeTo writes the state as all that a member has, to disks that are empty, with its values in new
// files there. Where the old member could not have files, the new one has none: an older build may
// be started on them.
func (r *replay) writeTo(config node.Config, to node.Ports, term, incarnation uint64) (err error) {
	files, err := node.OpenValues(config, to.SnapshotDisk)
	if err != nil {
		return err
	}
	view := r.machine.Publish()
	content := config.Limits.SnapshotOf(view)
	if view.Format() >= format.ValueFiles || len(r.files.List()) > 0 {
		content.Carry = func(kv, base []byte) (statemachine.Piece, bool, error) {
			small := len(kv) < config.Limits.SmallFrom // these hardly compress
			pieces, isDelta, err := files.Write([]values.Value{{KeyValue: kv, Like: base}}, small)
			if err != nil {
				return statemachine.Piece{}, false, err
			}
			return pieces[0], isDelta[0], nil
		}
	}
	err = writeInitialState(config, to, view, content, files, term, incarnation)
	return errors.Join(err, content.Close(), files.Close())
}

func (r *replay) close() {
	_ = r.files.Close() // they were only read
	r.scratch.close()
}
