package storage

import (
	"cmp"
	"errors"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// collector gives the disk back what nothing leads to: old snapshots, and files of values. Each
// time it starts from the roots:
//
//   - the present state, with its views in use;
//   - former states that somebody still reads;
//   - a state on its way in, and values that are being written;
//   - the snapshots that are kept (past.go), each with the files that it names.
//
// It also makes files lose their roots. It moves what is still needed out of files that are mostly
// garbage. Where only the newest snapshot leads to much, it has another one taken. The copies take
// room until then, and never the room of that snapshot.
//
// Each look does a bounded part of each kind of work, in the snapshots' lane. So no load keeps any
// of it waiting, and it needs no write of a client.
type collector struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	machine    *state.Machine // is told where its values have moved
	values     *valueFiles
	past       *past
	retention  *retention
	snapshots  *snapshots
	transfers  *Transfers
	lowOnSpace func() bool
	// former are this member's states of before it took over a received one.
	former []*statemachine.Machine
	// ticks are left until the next look.
	ticks int
	// working counts the pieces of work that the lane has of the last look.
	working int
	// unremoved: the last removal has failed.
	unremoved bool
	// stuck are files with a value that can't be moved, as it is damaged.
	stuck []stuckFile
}

// stuckFile is a file that is left alone until then: by that time others have sent what is damaged.
type stuckFile struct {
	number uint32
	until  port.Instant
}

const (
	// collectEvery is the number of ticks between two looks where there is nothing to do, and
	// collectAgain after a removal that has failed.
	collectEvery, collectAgain = 10, 100
	// stuckTicks is how long a file with a damaged value is left alone, while peers supply it.
	stuckTicks = 600
	// restingPart is the part of a full file that is worth some work where the member is at rest.
	restingPart = 16
	// garbageLeast is more than a file's header, which each new file would have again.
	garbageLeast = 64
)

// succeeded takes notice that a received state is about to take the present one's place.
func (c *collector) succeeded() { c.former = append(c.former, c.machine.Machine) }

func (c *collector) Tick(port.Instant) { c.ticks = max(0, c.ticks-1) }

// AfterApply looks, if it is time. Nobody knows yet what a snapshot names that is being written. But
// there is a turn between any two, and in that the collector goes first.
func (c *collector) AfterApply(uint64) {
	if c.ticks > 0 && !c.past.stale || c.working > 0 || c.env.Stopping() || c.snapshots.saving() {
		return
	}
	c.ticks = collectEvery
	c.former = slices.DeleteFunc(c.former, (*statemachine.Machine).Retire)
	var gone []uint32
	var sparse []values.File
	held := int64(0) // by the newest snapshot, and by no state
	for _, f := range c.settled() {
		switch use := c.machine.FileUse(f.Number).Bytes; {
		case use > 0 && 2*use <= f.Bytes:
			sparse = append(sparse, f)
		case use > 0 || c.isRead(f.Number):
		case c.past.newestNames(f.Number):
			held += f.Bytes
		default:
			gone = append(gone, f.Number)
		}
	}
	c.past.trim()
	gone = slices.DeleteFunc(gone, c.past.names)
	if len(gone) > 0 || c.past.stale || c.unremoved {
		c.remove(gone)
	}
	from := c.toClean(sparse)
	if len(from) > 0 {
		c.clean(from, held > 0)
	}
	if old := c.past.unread(); old != nil {
		c.read(old.SavedSnapshot)
	} else if room := c.roomLacked(); room > 0 {
		c.giveWay(room)
	}
	if held >= c.worthASnapshot(len(from) > 0) {
		markSnapshotFrees.Hit()
		c.snapshots.renew()
	}
}

// settled are the files of whose content all states know: nobody is adding to them.
func (c *collector) settled() []values.File {
	return slices.DeleteFunc(c.values.files.List(), func(f values.File) bool {
		return c.values.mayAddTo(f.Number) || c.transfers.mayAddTo(f.Number)
	})
}

// isRead says whether a former state has values in a file. It may be a backup on its way.
func (c *collector) isRead(number uint32) bool {
	return slices.ContainsFunc(c.former, func(m *statemachine.Machine) bool {
		return m.FileUse(number).Bytes > 0
	})
}

var markSnapshotFrees = mark.New("a snapshot is due, as the last one keeps files of values from going")

// worthASnapshot is how many bytes of files a snapshot has to free: no fewer than it takes itself,
// nor than a full file has. At rest less will do, unless cleaning is about to add to it.
func (c *collector) worthASnapshot(cleaning bool) int64 {
	cost := c.snapshots.expectedBytes()
	if c.snapshots.rests() && !cleaning {
		return max(c.littleBytes(), cost/earlyPart)
	}
	return max(c.fileBytes(), cost)
}

func (c *collector) fileBytes() int64 {
	return int64(cmp.Or(c.env.Config().Limits.ValueFileBytes, values.DefaultFileBytes))
}

// littleBytes is how much garbage a member at rest puts up with.
func (c *collector) littleBytes() int64 { return max(c.fileBytes()/restingPart, garbageLeast) }

// run has the lane do a piece of work.
func (c *collector) run(work, done func()) {
	c.working++
	c.ports.SnapshotLane.Run(work, func() {
		if c.working--; c.env.Err() == nil {
			done()
		}
	})
}

// goOn has the next tick look for more. Values that wait to be written have the lane until then.
func (c *collector) goOn() { c.ticks = min(c.ticks, 1) }

var markValuesRemoved = mark.New("a file of values is removed, as nothing in it is needed")

// remove removes the snapshots that are not kept, and then files. So no snapshot on the disk ever
// names a file that is gone, not even one that was written for nothing.
func (c *collector) remove(gone []uint32) {
	markValuesRemoved.HitIf(len(gone) > 0)
	removeSnapshots, files := c.past.removal(c.transfers.arriving()...), c.values.files
	var err error
	c.run(func() {
		if err = removeSnapshots(); err == nil {
			err = files.Remove(gone...)
		}
	}, func() {
		if c.unremoved = err != nil; c.unremoved {
			c.ticks = collectAgain
			c.env.Log(port.Warn, "failed to remove old snapshots or value files; will retry: check "+
				"the disk", "error", err)
		}
	})
}

// sparseFile is a file that is mostly garbage.
type sparseFile struct {
	number uint32
	use    int64 // bytes that are needed
	named  bool  // by the newest snapshot, so it stays until the next one
}

// toClean returns those of some files that may be cleaned now. One that is still filling waits for
// rest: what is new often goes soon.
func (c *collector) toClean(sparse []values.File) (from []sparseFile) {
	c.stuck = slices.DeleteFunc(c.stuck, func(s stuckFile) bool { return c.env.Now() >= s.until })
	newest := c.values.newest()
	for _, f := range sparse {
		use := c.machine.FileUse(f.Number).Bytes
		filling := f.Number == newest && f.Bytes < c.fileBytes()
		waits := filling && (!c.snapshots.rests() || f.Bytes-use < c.littleBytes())
		stuck := slices.ContainsFunc(c.stuck, func(s stuckFile) bool { return s.number == f.Number })
		if !waits && !stuck && c.values.mayWrite() {
			from = append(from, sparseFile{f.Number, use, c.past.newestNames(f.Number)})
		}
	}
	return from
}

// fitting returns the first files whose copies fit into the room on a disk, as many as are cleaned
// at once. If one of them stays until the next snapshot, all together leave the reserve for that.
// A room of -1 is not known, and counts as enough.
func fitting(files []sparseFile, room, reserve int64) (from []uint32) {
	var bytes, left int64
	for _, f := range files {
		leaves := left
		if f.named {
			leaves = reserve
		}
		if bytes < valuesAtOnce && (room < 0 || bytes+f.use+garbageLeast+leaves <= room) {
			from, bytes, left = append(from, f.number), bytes+f.use+garbageLeast, leaves
		}
	}
	return from
}

var (
	markValuesCleaned = mark.Rare("what is needed of a file of values moves to another one")
	markValuesStuck   = mark.Rare("what is needed of a file of values can't move to another one, as it is damaged")
	markValuesCramped = mark.Rare("what is needed of a file of values can't move to another one, for want of room")
)

// clean moves what is still needed out of some of these files. held says that a snapshot would free
// files. Then that comes first as soon as room is scarce. Else cleaning is the only way to more
// room, and leaves just what the snapshot needs. The log since the last one may add much to that,
// or nothing, and a compaction may have taken any part of it away: where such a doubt stands in the
// way, a snapshot settles it.
func (c *collector) clean(sparse []sparseFile, held bool) {
	machine, files, view := c.machine.Machine, c.values.files, c.machine.Published()
	disk, needed, ample := c.ports.SnapshotDisk, c.snapshots.roomNeeded(), c.past.roomWanted()
	var room, least, reserve int64
	var from []uint32
	var moved moved
	c.run(c.values.job("move values to another file", func() (err error) {
		room = core.FreeBytes(disk)
		if least, reserve = needed(room); held {
			reserve = max(reserve, ample)
		}
		if from = fitting(sparse, room, reserve); len(from) > 0 {
			moved, err = move(files, view.Pieces(from...))
		}
		return err
	}, func() {
		if len(from) == 0 {
			markValuesCramped.Hit()
			if held || c.snapshots.compactedSince() || len(fitting(sparse, room, least)) > 0 {
				c.snapshots.renew()
			}
			return
		}
		markValuesCleaned.Hit()
		c.ports.Observer.Cleaned(from)
		machine.Moved(moved.from, moved.to)
		for _, u := range moved.unread {
			markValuesStuck.Hit()
			machine.Unread(u.Moving, u.err)
			c.stuck = append(c.stuck, stuckFile{u.File, c.env.Now().Add(stuckTicks * c.env.Config().TickInterval)})
		}
		c.stuck = slices.Compact(c.stuck)
		c.goOn()
	}))
}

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

var markPastRead = mark.Rare("a snapshot of the past is read for the files that it names")

// read finds out which files a snapshot of the past names. A start does not wait for that.
func (c *collector) read(old core.SavedSnapshot) {
	markPastRead.Hit()
	disk, known := c.ports.SnapshotDisk, c.env.Config().KnownFormat
	var files []uint32
	var err error
	c.run(func() { files, err = snapshot.Files(disk, old.Index, old.Term, known) }, func() {
		if err != nil {
			c.env.Log(port.Warn, "failed to read an old snapshot; value files that it may reference "+
				"are kept until it is removed: check the disk",
				"snapshot-index", old.Index, "error", err)
		}
		c.past.wasRead(old.Index, files, err == nil)
		c.goOn()
	})
}

// roomLacked is how much room the disk is to have, where somebody has found too little; 0: nobody
// has. A snapshot makes room for itself, but under the alarm for space there may be none.
func (c *collector) roomLacked() int64 {
	if room := c.transfers.takeLack(); room > 0 {
		return room + c.past.roomWanted()
	}
	if c.lowOnSpace() {
		return c.past.roomWanted()
	}
	return 0
}

// giveWay has the past go until the disk has so much room, and then the log that only followers may
// want.
func (c *collector) giveWay(room int64) {
	makeRoom, madeRoom := c.past.room(room)
	c.run(func() { _ = makeRoom() }, func() { // what stays of a failed removal, remove tells of
		if madeRoom(); len(c.past.saved) < 2 && !c.env.Stopping() {
			c.retention.makeRoom(room)
		}
	})
}
