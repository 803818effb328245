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

// valueFiles moves large values from the memory to files, beside the snapshots. The newest stay in
// memory for a few seconds, and no more of them than Limits.ValueMemory says. What a turn needs of a
// value (revisions, lease, size, hashes) always stays; readers wait for the disk themselves.
//
// The order is what nothing is lost by. A value goes to a file; the file is synced; a snapshot that
// names the value is durable; the log records the snapshot, and only then gives up the entry that has
// the value, too. The collector (collector.go) removes files.
//
// All writing is done in the snapshots' lane.
type valueFiles struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	machine *state.Machine // is told where its values are
	writer  *raftlog.Log
	files   *values.Files
	// outside tells a state machine where to keep its large values.
	outside statemachine.Outside
	// saving says whether a snapshot is being written.
	saving func() bool
	// busy: values are being written, to the file addsTo or to newer ones.
	busy   bool
	addsTo uint32
	start  start
	// moved is how many bytes of values have left the memory since it was given back last.
	moved int64
	// tryAt is when to go on after there was no room.
	tryAt port.Instant
	// last is the newest value of the last look at them, and lookAt when to look again.
	last   uint64
	lookAt port.Instant
}

// open finds the files. It blocks.
func (v *valueFiles) open() (err error) {
	v.files, err = OpenValues(*v.env.Config(), v.ports.SnapshotDisk)
	return err
}

// OpenValues opens the files of values on a disk, to read and to write.
func OpenValues(config core.Config, disk port.Disk) (*values.Files, error) {
	return values.Open(disk, config.Identity(), values.Options{FileBytes: int64(config.Limits.ValueFileBytes)})
}

// OutsideOf is where a machine has its large values: in these files, as soon as the cluster's format
// version allows that. A member that has files already need not wait: a restored state has an old
// format version by its label only, and no build that is too old for files opens its directory.
func OutsideOf(l *core.Limits, files *values.Files) statemachine.Outside {
	return statemachine.Outside{
		From: l.ValuesFrom, Budget: l.StoreBytes, SmallFrom: l.SmallFrom, AgingFrom: l.HistoryFrom,
		Files: files, Filed: files != nil && len(files.List()) > 0,
		Memory: int64(l.ValueMemory), Write: writeValues(files),
		History:    max(l.HistoryBytes, l.StoreBytes/builtPart),
		WriteAging: func(found *statemachine.Aging) ([]statemachine.Piece, error) { return writeAging(files, found) },
	}
}

// writeValues writes what a machine has read while it is being built. It blocks.
func writeValues(files *values.Files) func(found []statemachine.Unwritten) ([]statemachine.Piece, error) {
	return func(found []statemachine.Unwritten) ([]statemachine.Piece, error) {
		pieces, _, err := files.Write(keyValues(found), false)
		return pieces, err
	}
}

// WriteRest writes the values that a machine which was built still has in memory. Else its snapshot
// would have them whole, and each start would write them. It blocks.
func WriteRest(machine *statemachine.Machine, files *values.Files) error {
	rest := machine.Unwritten(0, math.MaxInt64)
	pieces, err := writeValues(files)(rest)
	if err == nil {
		machine.Written(rest, pieces)
	}
	return err
}

func keyValues(found []statemachine.Unwritten) []values.Value {
	all := make([]values.Value, len(found))
	for i := range found {
		all[i].KeyValue = found[i].KeyValue
	}
	return all
}

// allowed says whether values may be in files: a member of an older build could not go on from
// there.
func (v *valueFiles) allowed() bool { return v.machine.Filed() }

// fit says whether no more values are in memory than may be.
func (v *valueFiles) fit() bool {
	return v.machine.ValuesInMemory() <= int64(v.env.Config().Limits.ValueMemory)
}

// swamped says that values come faster than the disk takes them, as for a member that catches up
// from the log. Without room on the disk nothing is written, and the log has to go on.
func (v *valueFiles) swamped() bool {
	l := &v.env.Config().Limits
	return v.busy && v.machine.ValuesInMemory() > int64(l.ValueMemory)+int64(l.SwampedBytes)
}

// AfterApply moves values out as soon as there are too many in memory.
func (v *valueFiles) AfterApply(index uint64) {
	memory := int64(v.env.Config().Limits.ValueMemory)
	if !v.start.over && v.settle(index) {
		return
	}
	if v.ready() && !v.fit() {
		v.moveOut(v.machine.Unwritten(memory*3/4, max(memory, valuesAtOnce)))
	}
	v.age()
}

// moveOld moves out what was there at the last look.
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

func (v *valueFiles) ready() bool { return !v.busy && v.mayWrite() }

func (v *valueFiles) mayWrite() bool {
	return !v.env.Stopping() && v.env.Err() == nil && v.env.Now() >= v.tryAt && v.allowed()
}

// Tick does what there is time for: one thing at a time.
func (v *valueFiles) Tick(now port.Instant) {
	if v.ready() && !v.moveOld(now) {
		v.differ()
	}
}

const (
	// valuesAtOnce is how many bytes of values are written in one go. Snapshots wait meanwhile.
	valuesAtOnce = 4 << 20
	// ValueResidency is for how long a value stays in memory at least, unless there are many. Where all
	// together are less than this part of what may be there, they stay: a small cluster's disk rests.
	ValueResidency = 2 * time.Second
	valuesFew      = 32
	// hurry is how many times ValueMemory there must be for no time to be spent on compression.
	hurry = 4
	// freeAfter is how many times ValueMemory must have left the memory until that is given back.
	freeAfter = 4
	// NoSpaceBackoff is how long nothing is written after there was no room.
	NoSpaceBackoff = 10 * time.Second
)

var markValuesHurry = mark.Rare("values come faster than they can be compressed")

// moveOut writes values that are in memory.
func (v *valueFiles) moveOut(found []statemachine.Unwritten) {
	plain := v.machine.ValuesInMemory() > hurry*int64(v.env.Config().Limits.ValueMemory)
	markValuesHurry.HitIf(plain)
	machine, files := v.machine, v.files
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

// giveBack has the process give back what many values have taken. By itself Go would wait until as much
// is in use again.
func (v *valueFiles) giveBack() {
	memory := int64(v.env.Config().Limits.ValueMemory)
	many := v.moved >= freeAfter*memory && v.fit()
	if v.ports.FreeMemory != nil && (many || v.start.leavesMuch(v.machine)) {
		v.moved = 0
		v.ports.FreeMemory()
	}
}

// run has the lane write values, and then calls done in a turn.
func (v *valueFiles) run(what string, write func() error, done func()) {
	v.busy, v.addsTo = true, v.newest()
	work, end := v.job(what, write, done)
	v.ports.SnapshotLane.Run(work, func() {
		v.busy = false
		end()
	})
}

// job makes a lane's work of a write to the files, and what follows it in a turn: done, if all went
// well. Without room nothing is written for a while; values stay where they are until then.
func (v *valueFiles) job(what string, write func() error, done func()) (work, end func()) {
	machine := v.machine.Machine
	var err error
	return func() { err = write() }, func() {
		switch {
		case v.env.Err() != nil:
		case errors.Is(err, port.ErrNoSpace):
			v.tryAt = v.env.Now().Add(NoSpaceBackoff)
			v.env.Log(port.Warn, "not enough disk space to move values out of memory; free disk space", "error", err)
		case err != nil:
			v.env.Fail(fmt.Errorf("%s: %w", what, err))
		case machine == v.machine.Machine: // else a received state has come: what was written is of no use
			done()
		}
	}
}

// newest is the number of the newest file; 0: there is none. Nothing is added to older ones.
func (v *valueFiles) newest() uint32 {
	if files := v.files.List(); len(files) > 0 {
		return files[len(files)-1].Number
	}
	return 0
}

// mayAddTo says whether a file may have values of which the machine does not know yet.
func (v *valueFiles) mayAddTo(number uint32) bool { return v.busy && number >= v.addsTo }

// unused are the files in which the present state needs nothing.
func (v *valueFiles) unused() []values.File {
	return slices.DeleteFunc(v.files.List(), func(f values.File) bool {
		return v.machine.FileUse(f.Number).Bytes > 0
	})
}

// replaced is a value that is stored as the difference from the next newer one.
type replaced struct {
	statemachine.Replaced
	piece statemachine.Piece
}

// differ stores values that were replaced as differences from those that took their place.
func (v *valueFiles) differ() {
	if v.saving() {
		return // the snapshot can't name a difference from a newer value, and would copy it whole
	}
	found := v.machine.Replaced()
	if len(found) == 0 {
		return
	}
	machine, files := v.machine, v.files
	var made []replaced
	v.run("write value deltas to a file", func() error {
		for _, r := range found {
			kv, newer, err := r.Read()
			if err != nil {
				continue // whoever needs it will say so
			}
			pieces, differs, err := files.Write([]values.Value{{KeyValue: kv, Like: newer, OnlyDifference: true}}, false)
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

// WriteSnapshot writes a snapshot that may name values in files, and returns its size. It blocks.
func WriteSnapshot(c *core.Config, disk port.Disk, mark wal.SnapshotMark, content io.Reader, files *values.Files) (int64, error) {
	return snapshot.Write(disk, c.Identity(), mark, named{content, files}, snapshotFiles(&c.Limits))
}

// named is the content of a snapshot that names values. Before it ends, these are made durable.
type named struct {
	io.Reader
	files *values.Files
}

func (n named) Read(p []byte) (int, error) {
	read, err := n.Reader.Read(p)
	if err == io.EOF {
		if synced := n.files.Sync(); synced != nil {
			return read, synced
		}
	}
	return read, err
}

// assertFilesAreKept is called with the state whose files are looked after from now on.
func (v *valueFiles) assertFilesAreKept(machine *statemachine.Machine) {
	for _, number := range machine.Files() {
		if !v.files.Reaches(number, machine.FileUse(number).End) {
			v.env.Panicf("a received state needs %s, which is gone", values.Name(number))
		}
	}
}
