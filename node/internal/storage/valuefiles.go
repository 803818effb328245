package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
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
	writer  *raftlog.Log
	files   *values.Files
	// outside tells a state machine where to keep its large values.
	outside statemachine.Outside
	// saving reports whether a snapshot file is being written.
	saving func() bool

	// busy reports that values are being written.
	busy bool
	// addsTo is the oldest file that this write may append to.
	addsTo uint32
	start  start
	// moved counts the bytes of values that have left memory since Ports.FreeMemory was called.
	moved int64
	// tryAt is the earliest time for a write, after the disk was full.
	tryAt port.Instant
	// last is the newest value at the last check for old values.
	last uint64
	// lookAt is the time of the next such check.
	lookAt port.Instant
}

const (
	// ValueResidency is the minimum time for which a value stays in memory, unless the values
	// exceed Limits.ValueMemory.
	ValueResidency = 2 * time.Second
	// NoSpaceBackoff is how long no values are written after the disk was full.
	NoSpaceBackoff = 10 * time.Second

	// valuesAtOnce is how many bytes of values one job writes. Snapshots wait meanwhile.
	valuesAtOnce = 4 << 20
	// valuesFew sets the fraction of Limits.ValueMemory up to which values stay in memory
	// indefinitely, so that a small cluster's disk is idle.
	valuesFew = 32
	// hurry is the multiple of Limits.ValueMemory above which values are not compressed.
	hurry = 4
	// freeAfter is the multiple of Limits.ValueMemory that must have moved to files before memory
	// is returned to the operating system.
	freeAfter = 4
)

// Tick starts at most one job: it moves old values to files, or else writes deltas.
func (v *valueFiles) Tick(now port.Instant) {
	if !v.ready() {
		return
	}
	begun := v.moveOld(now)
	if !begun {
		v.differ()
	}
}

// AfterApply moves values to files as soon as too many are in memory.
func (v *valueFiles) AfterApply(index uint64) {
	if !v.start.over {
		begun := v.settle(index)
		if begun {
			return
		}
	}
	if v.ready() && !v.fit() {
		memory := int64(v.env.Config().Limits.ValueMemory)
		v.moveOut(v.machine.Unwritten(memory*3/4, max(memory, valuesAtOnce)))
	}
	v.age()
}

// open opens the value files. It blocks.
func (v *valueFiles) open() (err error) {
	v.files, err = OpenValues(*v.env.Config(), v.ports.SnapshotDisk)
	return err
}

// allowed reports whether the format allows value files, which an older build cannot read.
func (v *valueFiles) allowed() bool { return v.machine.Filed() }

// fit reports whether the values in memory are within Limits.ValueMemory.
func (v *valueFiles) fit() bool {
	return v.machine.ValuesInMemory() <= int64(v.env.Config().Limits.ValueMemory)
}

// swamped reports that values arrive faster than the disk takes them, as on a member that catches
// up from the leader's WAL. It is false unless a write is in flight: on a full disk no values are
// written, and replication must continue.
func (v *valueFiles) swamped() bool {
	l := &v.env.Config().Limits
	return v.busy && v.machine.ValuesInMemory() > int64(l.ValueMemory)+int64(l.SwampedBytes)
}

// ready reports whether this task may start a write now.
func (v *valueFiles) ready() bool { return !v.busy && v.mayWrite() }

// mayWrite reports whether any task may write to the value files now.
func (v *valueFiles) mayWrite() bool {
	return !v.env.Stopping() && v.env.Err() == nil && v.env.Now() >= v.tryAt && v.allowed()
}

// moveOld moves the values to files that were already in memory at the previous check. It reports
// whether it has begun a write.
func (v *valueFiles) moveOld(now port.Instant) (begun bool) {
	if now < v.lookAt {
		return false
	}
	v.lookAt = now.Add(ValueResidency)
	var found []statemachine.Unwritten
	if v.machine.ValuesInMemory() > int64(v.env.Config().Limits.ValueMemory)/valuesFew {
		found = v.machine.UnwrittenUpTo(v.last, valuesAtOnce)
	}
	v.last = v.machine.LastValue()
	if len(found) > 0 {
		v.moveOut(found)
	}
	return len(found) > 0
}

var markValuesHurry = mark.Rare("values come faster than they can be compressed")

// moveOut writes values to a file, and then drops them from memory.
func (v *valueFiles) moveOut(found []statemachine.Unwritten) {
	plain := v.machine.ValuesInMemory() > hurry*int64(v.env.Config().Limits.ValueMemory)
	markValuesHurry.HitIf(plain)
	machine := v.machine
	files := v.files
	var pieces []statemachine.Piece
	v.run("write values to a file", func() (err error) {
		pieces, _, err = files.Write(keyValues(found), plain)
		return err
	}, func() {
		machine.Written(found, pieces)
		for i := range found {
			v.moved += int64(len(found[i].KeyValue))
		}
		v.giveBack()
	})
}

// giveBack returns memory to the operating system after many values have moved to files. Go's
// garbage collector would wait until the heap has grown to the same size again.
func (v *valueFiles) giveBack() {
	memory := int64(v.env.Config().Limits.ValueMemory)
	many := v.moved >= freeAfter*memory && v.fit()
	if v.ports.FreeMemory != nil && (many || v.start.leavesMuch(v.machine)) {
		v.moved = 0
		v.ports.FreeMemory()
	}
}

// replaced is an old version that is now stored as a delta against the next newer one.
type replaced struct {
	statemachine.Replaced
	piece statemachine.Piece
}

// differ stores replaced values as deltas against the values that replaced them.
func (v *valueFiles) differ() {
	if v.saving() {
		return // the snapshot cannot reference a delta against a newer value, and would inline it
	}
	found := v.machine.Replaced()
	if len(found) == 0 {
		return
	}
	machine := v.machine
	files := v.files
	var made []replaced
	v.run("write value deltas to a file", func() error {
		for _, r := range found {
			kv, newer, err := r.Read()
			if err != nil {
				continue // a reader that needs the value reports the damage
			}
			value := values.Value{KeyValue: kv, Like: newer, OnlyDifference: true}
			pieces, differs, err := files.Write([]values.Value{value}, false)
			if err != nil {
				return err
			}
			if differs[0] {
				made = append(made, replaced{r, pieces[0]})
			}
		}
		return nil
	}, func() {
		for _, r := range made {
			machine.Differ(r.Replaced, r.piece)
		}
	})
}

// run runs write on SnapshotLane, and then done in the event loop if the write succeeded.
func (v *valueFiles) run(what string, write func() error, done func()) {
	v.busy = true
	v.addsTo = v.newest()
	work, end := v.job(what, write, done)
	v.ports.SnapshotLane.Run(work, func() {
		v.busy = false
		end()
	})
}

// job wraps a write to the value files for a lane. end handles the result in the event loop, and
// calls done on success. If the disk is full, writes pause and the values stay where they are. Any
// other error halts the member, and is prefixed with what.
func (v *valueFiles) job(what string, write func() error, done func()) (work, end func()) {
	machine := v.machine.Machine
	var err error
	return func() { err = write() }, func() {
		switch {
		case v.env.Err() != nil:
		case errors.Is(err, port.ErrNoSpace):
			v.tryAt = v.env.Now().Add(NoSpaceBackoff)
			v.env.Log(port.Warn, "not enough disk space to move values out of memory; free disk "+
				"space", "error", err)
		case err != nil:
			v.env.Fail(fmt.Errorf("%s: %w", what, err))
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

// mayAddTo reports whether a file may contain values that the state machine does not yet know of.
func (v *valueFiles) mayAddTo(number uint32) bool { return v.busy && number >= v.addsTo }

// unused returns the files that the current state does not reference.
func (v *valueFiles) unused() []values.File {
	return slices.DeleteFunc(v.files.List(), func(f values.File) bool {
		return v.machine.FileUse(f.Number).Bytes > 0
	})
}

// assertFilesAreKept panics if a received state references data that is not in the value files.
func (v *valueFiles) assertFilesAreKept(machine *statemachine.Machine) {
	for _, number := range machine.Files() {
		if !v.files.Reaches(number, machine.FileUse(number).End) {
			v.env.Panicf("a received state needs %s, which is gone", values.Name(number))
		}
	}
}

// OpenValues opens the value files on a disk for reading and writing. It blocks.
func OpenValues(config core.Config, disk port.Disk) (*values.Files, error) {
	options := values.Options{FileBytes: int64(config.Limits.ValueFileBytes)}
	return values.Open(disk, config.Identity(), options)
}

// OutsideOf returns the settings with which a state machine keeps its large values in files, once
// the cluster's format version allows that. A member that already has value files need not wait:
// the old format version of a restored state is only a label, and no build that is too old for
// value files opens its directory.
func OutsideOf(l *core.Limits, files *values.Files) statemachine.Outside {
	return statemachine.Outside{
		From:      l.ValuesFrom,
		Budget:    l.StoreBytes,
		SmallFrom: l.SmallFrom,
		AgingFrom: l.HistoryFrom,
		Files:     files,
		Filed:     files != nil && len(files.List()) > 0,
		Memory:    int64(l.ValueMemory),
		Write:     writeValues(files),
		History:   max(l.HistoryBytes, l.StoreBytes/builtPart),
		WriteAging: func(found *statemachine.Aging) ([]statemachine.Piece, error) {
			return writeAging(files, found)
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
	return snapshot.Write(disk, c.Identity(), mark, named{content, files}, snapshotFiles(&c.Limits))
}

// writeValues returns a blocking function that writes the values of a state that is being built.
func writeValues(files *values.Files) func([]statemachine.Unwritten) ([]statemachine.Piece, error) {
	return func(found []statemachine.Unwritten) ([]statemachine.Piece, error) {
		pieces, _, err := files.Write(keyValues(found), false)
		return pieces, err
	}
}

func keyValues(found []statemachine.Unwritten) []values.Value {
	all := make([]values.Value, len(found))
	for i := range found {
		all[i].KeyValue = found[i].KeyValue
	}
	return all
}

// named wraps the content of a snapshot. It syncs the value files before it reports io.EOF, so the
// values are durable before the snapshot that references them.
type named struct {
	io.Reader
	files *values.Files
}

// Read implements io.Reader.
func (n named) Read(p []byte) (int, error) {
	read, err := n.Reader.Read(p)
	if err == io.EOF {
		if synced := n.files.Sync(); synced != nil {
			return read, synced
		}
	}
	return read, err
}
