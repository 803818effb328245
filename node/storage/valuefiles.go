package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// valueFiles is the task that moves large values from memory to files on the snapshot disk. The
// newest values stay in memory for a few seconds, up to Limits.ValueMemory. The metadata that the
// event loop needs (revisions, lease, size, hashes) always stays. Readers fetch a value from disk
// in their own goroutine.
//
// All writes run on SnapshotLane. The collector deletes the files.
type valueFiles struct {
	core.NopTask
	env     *core.Env
	ports   *Ports
	machine *state.Machine
	log     *raftlog.Log
	files   *values.Files
	// external tells a state machine where to keep its large values.
	external store.External
	// snapshotWriting reports whether a snapshot file is being written.
	snapshotWriting func() bool
	diskFull        func() bool // Hooks.DiskFull

	// busy reports that values are being written.
	busy bool
	// firstFile is the oldest file that this write may append to.
	firstFile uint32
	startup   startupState
	// movedBytes counts the bytes of values that have left memory since Ports.FreeMemory was
	// called.
	movedBytes int64
	// movedAtCheck is its value at the last check for old values.
	movedAtCheck int64
	// retryAt is the earliest time for a write, after the disk was full.
	retryAt port.Instant
	// lastValue is the newest value at the last check for old values.
	lastValue uint64
	// checkAt is the time of the next such check.
	checkAt port.Instant
}

const (
	// ValueResidency is the minimum time for which a value stays in memory, unless the values
	// exceed Limits.ValueMemory.
	ValueResidency = 2 * time.Second
	// NoSpaceBackoff is how long no values are written after the disk was full.
	NoSpaceBackoff = 10 * time.Second

	// residentDivisor sets the fraction of Limits.ValueMemory up to which values stay in memory
	// indefinitely, so that a small cluster's disk is idle.
	residentDivisor = 32
	// uncompressedFactor is the multiple of Limits.ValueMemory above which values are not
	// compressed.
	uncompressedFactor = 4
	// freeMemoryFactor is the multiple of Limits.ValueMemory that must have moved to files before
	// memory is returned to the operating system.
	freeMemoryFactor = 4
)

// valueBatchBytes is how many bytes of values one job writes. Snapshots wait meanwhile.
var valueBatchBytes = mark.NewThreshold("storage.valueBatchBytes", 4<<10, 4<<20)

// Tick starts at most one job: it moves old values to files, or else writes deltas.
func (v *valueFiles) Tick(now port.Instant) {
	if !v.ready() {
		return
	}
	started := v.moveOld(now)
	if !started {
		v.writeDeltas()
	}
}

// AfterApply moves values to files as soon as too many are in memory.
func (v *valueFiles) AfterApply(index uint64) {
	if !v.startup.done {
		started := v.moveReplayed(index)
		if started {
			return
		}
	}
	if v.ready() && !v.withinLimit() {
		memory := int64(v.env.Config().Limits.ValueMemory)
		v.moveToFile(v.machine.Unwritten(memory*3/4, max(memory, int64(valueBatchBytes.Get()))))
	}
	v.moveOldHistory()
}

// open opens the value files. It blocks.
func (v *valueFiles) open() (err error) {
	v.files, err = OpenValues(*v.env.Config(), v.ports.SnapshotDisk)
	return err
}

// allowed reports whether the data format allows value files. The oldest ones do not.
func (v *valueFiles) allowed() bool { return v.machine.FilesAllowed() }

// withinLimit reports whether the values in memory are within Limits.ValueMemory.
func (v *valueFiles) withinLimit() bool {
	return v.machine.ValuesInMemory() <= int64(v.env.Config().Limits.ValueMemory)
}

// backpressure reports that values arrive faster than the disk takes them, as on a member that
// catches up from the leader's WAL. It is false unless a write is in flight: on a full disk no
// values are written, and replication must continue.
func (v *valueFiles) backpressure() bool {
	l := &v.env.Config().Limits
	return v.busy && v.machine.ValuesInMemory() > int64(l.ValueMemory)+int64(l.ValueBacklogBytes)
}

// ready reports whether this task may start a write now.
func (v *valueFiles) ready() bool { return !v.busy && v.mayWrite() && !v.diskFull() }

// mayWrite reports whether any task may write to the value files now.
func (v *valueFiles) mayWrite() bool {
	return !v.env.Stopping() && v.env.Err() == nil && v.env.Now() >= v.retryAt && v.allowed()
}

// moveOld moves the values to files that were already in memory at the previous check. It reports
// whether it has begun a write.
func (v *valueFiles) moveOld(now port.Instant) (started bool) {
	if now < v.checkAt {
		return false
	}
	v.checkAt = now.Add(ValueResidency)
	v.maybeFreeMemory()
	var found []store.Unwritten
	if v.machine.ValuesInMemory() > int64(v.env.Config().Limits.ValueMemory)/residentDivisor {
		found = v.machine.UnwrittenUpTo(v.lastValue, int64(valueBatchBytes.Get()))
	}
	v.lastValue = v.machine.LastValue()
	if len(found) > 0 {
		v.moveToFile(found)
	}
	return len(found) > 0
}

var markValuesUncompressed = mark.Rare("values arrive faster than they can be compressed")

// moveToFile writes values to a file, and then drops them from memory.
func (v *valueFiles) moveToFile(found []store.Unwritten) {
	memory := int64(v.env.Config().Limits.ValueMemory)
	uncompressed := v.machine.ValuesInMemory() > uncompressedFactor*memory
	markValuesUncompressed.HitIf(uncompressed)
	machine := v.machine
	files := v.files
	var pieces []store.Extent
	v.run("write values to a file", func() (err error) {
		pieces, _, err = files.Write(keyValues(found), uncompressed)
		return err
	}, func() {
		machine.Written(found, pieces)
		for i := range found {
			v.movedBytes += int64(len(found[i].KeyValue))
		}
		if v.startup.holdsExcessMemory(v.machine) {
			v.freeMemory()
		}
	})
}

// maybeFreeMemory returns memory to the operating system after many values have moved to files.
// Go's garbage collector would wait until the heap has grown to the same size again. While values
// keep arriving fast, it does nothing: the member would only fault the pages in again.
func (v *valueFiles) maybeFreeMemory() {
	memory := int64(v.env.Config().Limits.ValueMemory)
	writesSlow := v.movedBytes-v.movedAtCheck < memory && v.withinLimit()
	v.movedAtCheck = v.movedBytes
	if writesSlow && v.movedBytes >= freeMemoryFactor*memory {
		v.freeMemory()
	}
}

func (v *valueFiles) freeMemory() {
	v.movedBytes = 0
	v.movedAtCheck = 0
	if v.ports.FreeMemory != nil {
		v.ports.FreeMemory()
	}
}

// delta is an old version that is now stored as a delta against the next newer one.
type delta struct {
	store.Replaced
	extent store.Extent
}

// writeDeltas stores replaced values as deltas against the values that replaced them.
func (v *valueFiles) writeDeltas() {
	if v.snapshotWriting() {
		return // the snapshot cannot reference a delta against a newer value, and would inline it
	}
	found := v.machine.Replaced()
	if len(found) == 0 {
		return
	}
	machine := v.machine
	files := v.files
	var deltas []delta
	v.run("write value deltas to a file", func() error {
		if files.StoresPlain() {
			return nil
		}
		for _, r := range found {
			kv, newer, err := r.Read()
			if err != nil {
				continue // a reader that needs the value reports the damage
			}
			value := values.Value{KeyValue: kv, DeltaBase: newer, DeltaOnly: true}
			pieces, isDelta, err := files.Write([]values.Value{value}, false)
			if err != nil {
				return err
			}
			if isDelta[0] {
				deltas = append(deltas, delta{r, pieces[0]})
			}
		}
		return nil
	}, func() {
		for _, r := range deltas {
			machine.MarkDelta(r.Replaced, r.extent)
		}
	})
}

// run runs write on SnapshotLane, and then done in the event loop if the write succeeded.
func (v *valueFiles) run(op string, write func() error, done func()) {
	v.busy = true
	v.firstFile = v.newest()
	work, end := v.job(op, write, done)
	v.ports.SnapshotLane.Run(work, func() {
		v.busy = false
		end()
	})
}

// job wraps a write to the value files for a lane. end handles the result in the event loop, and
// calls done on success. If the disk is full, writes pause and the values stay where they are. Any
// other error halts the member, and is prefixed with op.
func (v *valueFiles) job(op string, write func() error, done func()) (work, end func()) {
	machine := v.machine.Machine
	var err error
	return func() { err = write() }, func() {
		switch {
		case v.env.Err() != nil:
		case errors.Is(err, port.ErrNoSpace):
			v.retryAt = v.env.Now().Add(NoSpaceBackoff)
			v.env.Log(port.Warn, "not enough disk space to move values out of memory; free disk "+
				"space", "error", err)
		case err != nil:
			v.env.Fail(fmt.Errorf("%s: %w", op, err))
		case machine == v.machine.Machine: // otherwise a received state made the write obsolete
			done()
		}
	}
}

// newest returns the number of the newest value file, or 0. Older files are never appended to.
func (v *valueFiles) newest() uint32 {
	if files := v.files.List(); len(files) > 0 {
		return files[len(files)-1].Number
	}
	return 0
}

// mayAppendTo reports whether a file may contain values that the state machine does not yet know
// of.
func (v *valueFiles) mayAppendTo(number uint32) bool { return v.busy && number >= v.firstFile }

// unusedFiles returns the files that the current state does not reference.
func (v *valueFiles) unusedFiles() []values.File {
	return slices.DeleteFunc(v.files.List(), func(f values.File) bool {
		return v.machine.FileUse(f.Number).Bytes > 0
	})
}

// assertFilesExist panics if a received state references data that is not in the value files.
func (v *valueFiles) assertFilesExist(machine *statemachine.Machine) {
	for _, number := range machine.Files() {
		if !v.files.HasSize(number, machine.FileUse(number).End) {
			v.env.Panicf("a received state needs %s, which is gone", values.Name(number))
		}
	}
}

// OpenValues opens the value files on a disk for reading and writing. It blocks.
func OpenValues(config core.Config, disk port.Disk) (*values.Files, error) {
	options := values.Options{
		FileBytes: int64(config.Limits.ValueFileBytes), ExtraOpenFiles: config.ExtraOpenFiles,
		PlainBytes: config.Limits.PlainBytes,
	}
	return values.Open(disk, config.Identity(), options)
}

// ExternalOf returns the settings with which a state machine keeps its large values in files, once
// the cluster's format version allows that. A member that already has value files need not wait:
// the old format version of a restored state is only a label, and no build that is too old for
// value files opens its directory.
func ExternalOf(l *core.Limits, files *values.Files) store.External {
	return store.External{
		From:         l.ValuesFrom,
		Budget:       l.StoreBytes,
		SmallFrom:    l.SmallFrom,
		AgingFrom:    l.HistoryFrom,
		Files:        files,
		FilesAllowed: files != nil && len(files.List()) > 0,
		Memory:       int64(l.ValueMemory),
		Write:        writeValues(files),
		History:      max(l.HistoryBytes, l.StoreBytes/loadHistoryDivisor),
		WriteAging: func(found *store.Aging) ([]store.Extent, error) {
			return writeOldHistory(files, found)
		},
	}
}

// WriteRest writes the large values that a newly built state machine still has in memory. Otherwise
// its snapshot would contain them inline, and every restart would write them again. It blocks.
func WriteRest(machine *statemachine.Machine, files *values.Files) error {
	rest := machine.Unwritten(0, math.MaxInt64)
	pieces, err := writeValues(files)(rest)
	if err == nil {
		machine.Written(rest, pieces)
	}
	return err
}

// WriteSnapshot writes a snapshot that may reference value files, and returns its size. It blocks.
func WriteSnapshot(
	c *core.Config, disk port.Disk, mark wal.SnapshotMark, content io.Reader, files *values.Files,
) (int64, error) {
	content = syncingReader{content, files}
	return snapshot.Write(disk, c.Identity(), mark, content, snapshotOptions(&c.Limits))
}

// writeValues returns a blocking function that writes the values of a state that is being built.
func writeValues(files *values.Files) func([]store.Unwritten) ([]store.Extent, error) {
	return func(found []store.Unwritten) ([]store.Extent, error) {
		pieces, _, err := files.Write(keyValues(found), false)
		return pieces, err
	}
}

func keyValues(found []store.Unwritten) []values.Value {
	all := make([]values.Value, len(found))
	for i := range found {
		all[i].KeyValue = found[i].KeyValue
	}
	return all
}

// syncingReader wraps the content of a snapshot. It syncs the value files before it reports io.EOF,
// so the values are durable before the snapshot that references them.
type syncingReader struct {
	io.Reader
	files *values.Files
}

// Read implements io.Reader.
func (r syncingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err == io.EOF {
		if syncErr := r.files.Sync(); syncErr != nil {
			return n, syncErr
		}
	}
	return n, err
}
