package node

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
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
// the value, too. A file goes when nothing in it is needed, and every snapshot on the disk was taken
// after that.
//
// All writing is done in the snapshots' lane: so nothing is written, moved or removed while a snapshot
// is made that names it.
type valueFiles struct {
	*core
	idle
	machine *writableMachine // is told where its values are
	writer  *writer
	past    *past
	saving  func() bool // a snapshot is being written, or older ones are being removed
	// replacing says that a received state is being read back, or is not the one that readers get
	// yet. Its values are in files that the present state knows nothing of.
	replacing func() bool
	files     *values.Files
	busy      bool
	start     start
	// moved is how many bytes of values have left the memory since it was given back last.
	moved int64
	// tryAt is when to go on after there was no room.
	tryAt port.Instant
	// last is the newest value of the last look at them, and lookAt when to look again.
	last   uint64
	lookAt port.Instant
	// tidyAt is when to look next for files that are mostly garbage.
	tidyAt port.Instant
	// dead are the files in which nothing is needed any more.
	dead []deadFile
	// former are this member's states of before it took over a received one, as long as somebody still
	// reads from them.
	former []*statemachine.Machine
	// stuck are files with a value that can't be moved, as it is damaged.
	stuck []stuckFile
}

// stuckFile is a file that is left alone until then: by that time others have sent what is damaged.
type stuckFile struct {
	number uint32
	until  port.Instant
}

// deadFile is a file of values, and the entry that was applied last when it was found to be dead. A
// snapshot of that entry or of an earlier one may still name it.
type deadFile struct {
	number uint32
	since  uint64
}

// open finds the files. It blocks.
func (v *valueFiles) open() (err error) {
	v.files, err = openValues(v.config, v.ports.SnapshotDisk)
	return err
}

func openValues(config Config, disk port.Disk) (*values.Files, error) {
	return values.Open(disk, config.identity(), values.Options{FileBytes: int64(config.Limits.ValueFileBytes)})
}

// outsideOf is where a machine has its large values: in these files, as soon as the cluster's format
// version allows that. A member that has files already need not wait: a restored state has an old
// format version by its label only, and no build that is too old for files opens its directory.
func outsideOf(l *Limits, files *values.Files) statemachine.Outside {
	return statemachine.Outside{
		From: l.ValuesFrom, Budget: l.StoreBytes, SmallFrom: l.SmallFrom, AgingFrom: l.HistoryFrom,
		Files: files, Filed: len(files.List()) > 0,
		Memory: int64(l.ValueMemory), Write: writeValues(files),
		History: max(l.HistoryBytes, l.StoreBytes/builtPart), WriteAging: agingInBuild(files),
	}
}

// writeValues writes what a machine has read while it is being built. It blocks.
func writeValues(files *values.Files) func(found []statemachine.Unwritten) ([]statemachine.Piece, error) {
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

// allowed says whether values may be in files: a member of an older build could not go on from there.
func (v *valueFiles) allowed() bool { return v.machine.Filed() }

// applied moves values out as soon as there are too many in memory.
func (v *valueFiles) applied(index uint64) {
	memory := int64(v.config.Limits.ValueMemory)
	if !v.start.over && v.settle(index) {
		return
	}
	if v.ready() && v.machine.ValuesInMemory() > memory {
		v.moveOut(v.machine.Unwritten(memory*3/4, max(memory, valuesAtOnce)))
	}
	v.age()
}

// moveOld moves out what was there at the last look.
func (v *valueFiles) moveOld(now port.Instant) (begun bool) {
	if now < v.lookAt {
		return false
	}
	v.lookAt = now.Add(valuesStay)
	var found []statemachine.Unwritten
	if v.machine.ValuesInMemory() > int64(v.config.Limits.ValueMemory)/valuesFew {
		found = v.machine.UnwrittenUpTo(v.last, valuesAtOnce)
	}
	v.last = v.machine.LastValue()
	if len(found) > 0 {
		v.moveOut(found)
	}
	return len(found) > 0
}

func (v *valueFiles) ready() bool {
	return !v.busy && !v.stopping && v.failed == nil && v.now() >= v.tryAt && v.allowed()
}

// tick does what there is time for: one thing at a time. Tidying goes first when it is due, as it
// alone comes to an end under load: there are always values to move out, or to store as differences.
func (v *valueFiles) tick(now port.Instant) {
	defer v.age()
	if !v.ready() || v.saving() {
		return
	}
	if now >= v.tidyAt {
		if v.remove(); v.busy || v.clean() {
			return
		}
		v.tidyAt = now.Add(tidyEvery * v.config.TickInterval)
	}
	if !v.moveOld(now) {
		v.differ()
	}
}

// tidyEvery is for how many ticks files are left alone that need no tidying.
const tidyEvery = 10

const (
	// valuesAtOnce is how many bytes of values are written in one go. Snapshots wait meanwhile.
	valuesAtOnce = 4 << 20
	// valuesStay is for how long a value stays in memory at least, unless there are many. Where all
	// together are less than this part of what may be there, they stay: a small cluster's disk rests.
	valuesStay = 2 * time.Second
	valuesFew  = 32
	// hurry is how many times ValueMemory there must be for no time to be spent on compression.
	hurry = 4
	// freeAfter is how many times ValueMemory must have left the memory until that is given back.
	freeAfter = 4
	// valuesPause is how long nothing is written after there was no room.
	valuesPause = 10 * time.Second
)

var markValuesHurry = mark.Rare("values come faster than they can be compressed")

// moveOut writes values that are in memory.
func (v *valueFiles) moveOut(found []statemachine.Unwritten) {
	plain := v.machine.ValuesInMemory() > hurry*int64(v.config.Limits.ValueMemory)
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
	memory := int64(v.config.Limits.ValueMemory)
	many := v.moved >= freeAfter*memory && v.machine.ValuesInMemory() <= memory
	if v.ports.FreeMemory != nil && (many || v.start.leavesMuch(v.machine)) {
		v.moved = 0
		v.ports.FreeMemory()
	}
}

// run has the lane do something with the files, and then calls done in a turn. Without room it is tried
// again later; the values stay in memory until then.
func (v *valueFiles) run(what string, work func() error, done func()) {
	v.busy = true
	machine := v.machine.Machine
	var err error
	v.ports.SnapshotLane.Run(func() { err = work() }, func() {
		v.busy = false
		switch {
		case v.failed != nil || machine != v.machine.Machine: // a received state has come: what was written is of no use
		case errors.Is(err, port.ErrNoSpace):
			v.tryAt = v.now().Add(valuesPause)
			v.log(port.Warn, "the disk has no room for values that are to leave the memory; make room on the disk", "error", err)
		case err != nil:
			v.fail(fmt.Errorf("%s: %w", what, err))
		default:
			done()
		}
	})
}

// replaced is a value that is stored as the difference from the next newer one.
type replaced struct {
	statemachine.Replaced
	piece statemachine.Piece
}

// differ stores values that were replaced as differences from those that took their place.
func (v *valueFiles) differ() {
	found := v.machine.Replaced()
	if len(found) == 0 {
		return
	}
	machine, files := v.machine, v.files
	var made []replaced
	v.run("write differences of values to a file", func() error {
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

// whole are the files to which nothing is added: all but the newest.
func (v *valueFiles) whole() []values.File {
	files := v.files.List()
	return files[:max(0, len(files)-1)]
}

var markValuesCleaned = mark.Rare("what is needed of a file of values moves to another one")

// clean moves what is still needed out of a file of which most is garbage.
func (v *valueFiles) clean() (begun bool) {
	v.stuck = slices.DeleteFunc(v.stuck, func(s stuckFile) bool { return v.now() >= s.until })
	for _, f := range v.whole() {
		use := v.machine.FileUse(f.Number)
		if use.Bytes == 0 || use.Bytes*2 > f.Bytes || slices.ContainsFunc(v.stuck, func(s stuckFile) bool { return s.number == f.Number }) {
			continue
		}
		markValuesCleaned.Hit()
		machine, files, view := v.machine, v.files, v.machine.Published()
		var moved moved
		v.run("move values to another file", func() (err error) {
			moved, err = move(files, view.Pieces(f.Number))
			return err
		}, func() {
			machine.Moved(moved.from, moved.to)
			for _, u := range moved.unread {
				machine.Unread(u.Moving, u.err)
			}
			if len(moved.unread) > 0 {
				markValuesStuck.Hit()
				v.stuck = append(v.stuck, stuckFile{f.Number, v.now().Add(askRarely * v.config.TickInterval)})
			}
		})
		return true
	}
	return false
}

var markValuesStuck = mark.Rare("what is needed of a file of values can't move to another one, as it is damaged")

// moved are pieces that are in another file now, and those that can't be read.
type moved struct {
	from   []statemachine.Moving
	to     []statemachine.Piece
	unread []unmoved
}

type unmoved struct {
	statemachine.Moving
	err error
}

// move copies pieces to another file. Those that are damaged stay where they are. It blocks.
func move(files *values.Files, found []statemachine.Moving) (m moved, err error) {
	old := make([]statemachine.Piece, len(found))
	for i := range found {
		old[i] = found[i].Piece
	}
	if m.to, err = files.Copy(old); !errors.Is(err, wal.ErrCorrupt) {
		m.from = found
		return m, err
	}
	for i := range found {
		one, err := files.Copy(old[i : i+1])
		switch {
		case errors.Is(err, wal.ErrCorrupt):
			m.unread = append(m.unread, unmoved{found[i], err})
		case err != nil:
			return m, err
		default:
			m.from, m.to = append(m.from, found[i]), append(m.to, one...)
		}
	}
	return m, nil
}

var markValuesRemoved = mark.New("a file of values is removed, as nothing in it is needed")

// succeeded notes that a received state takes the present one's place.
func (v *valueFiles) succeeded() { v.former = append(v.former, v.machine.Machine) }

// remove removes the files that nothing leads to any more.
func (v *valueFiles) remove() {
	if v.replacing() {
		return
	}
	v.former = slices.DeleteFunc(v.former, (*statemachine.Machine).Retire)
	if len(v.former) > 0 {
		return // it may be a backup on its way
	}
	applied, _ := v.machine.Applied()
	oldest := v.past.oldestSnapshot()
	var gone []uint32
	for _, f := range v.whole() {
		i := slices.IndexFunc(v.dead, func(d deadFile) bool { return d.number == f.Number })
		if v.machine.FileUse(f.Number).Bytes > 0 {
			continue
		}
		switch {
		case i < 0:
			v.dead = append(v.dead, deadFile{f.Number, applied})
		case oldest > v.dead[i].since:
			gone = append(gone, f.Number)
		}
	}
	if len(gone) == 0 {
		return
	}
	markValuesRemoved.Hit()
	files := v.files
	v.run("remove files of values", func() error { return files.Remove(gone...) }, func() {
		v.dead = slices.DeleteFunc(v.dead, func(d deadFile) bool { return slices.Contains(gone, d.number) })
	})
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

// CloseFiles closes the files of values. It comes after all lanes have ended. Who still reads a value
// then gets an error.
func (m *Member) CloseFiles() error { return m.values.files.Close() }
