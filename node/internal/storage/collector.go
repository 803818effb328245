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

// collector is the task that deletes unreferenced snapshots and value files. Each pass starts from
// these roots:
//
//   - the current state, with its views in use;
//   - replaced states that are still being read;
//   - an incoming state, and values that are being written;
//   - the retained snapshots, each with the files that it references.
//
// The collector also makes files unreferenced. It cleans files that are mostly garbage, by copying
// their live values to another file. If only the latest snapshot references much data, it requests
// a new snapshot. The copies take space until that snapshot is written, but never the space that
// the snapshot needs.
//
// A pass does a bounded amount of each kind of work, on SnapshotLane. So no load starves any of
// it, and it does not depend on client writes.
type collector struct {
	core.NopTask
	env        *core.Env
	ports      *Ports
	machine    *state.Machine
	values     *valueFiles
	past       *past
	retention  *retention
	snapshots  *snapshots
	transfers  *Transfers
	lowOnSpace func() bool

	// former are the states that received snapshots have replaced, while they have readers.
	former []*statemachine.Machine
	// ticks is the number of ticks until the next pass.
	ticks int
	// working counts the unfinished jobs of the last pass.
	working int
	// unremoved reports that the last deletion failed.
	unremoved bool
	// stuck are the files that cannot be cleaned, because a live value is damaged.
	stuck []stuckFile
}

// stuckFile is a file that is not cleaned until peers have had time to repair its damaged values.
type stuckFile struct {
	number uint32
	until  port.Instant
}

const (
	// collectEvery is the number of ticks between two passes of an idle collector.
	collectEvery = 10
	// collectAgain is the number of ticks until the next pass after a deletion failed.
	collectAgain = 100
	// stuckTicks is how long a file with a damaged value is skipped, while peers supply the value.
	stuckTicks = 600
	// restingPart sets the garbage that an idle member tolerates, as a fraction of a full file.
	restingPart = 16
	// garbageLeast exceeds the size of a value file's header, which a new file would repeat.
	garbageLeast = 64
)

// Tick implements core.Task.
func (c *collector) Tick(port.Instant) { c.ticks = max(0, c.ticks-1) }

// AfterApply runs a pass if one is due. It waits while a snapshot is being written, because the
// files that this snapshot references are not yet known. It cannot starve: there is a turn between
// any two snapshots, and in that turn the collector runs first.
func (c *collector) AfterApply(uint64) {
	if c.ticks > 0 && !c.past.stale || c.working > 0 || c.env.Stopping() || c.snapshots.saving() {
		return
	}
	c.ticks = collectEvery
	c.former = slices.DeleteFunc(c.former, (*statemachine.Machine).Retire)
	var gone []uint32
	var sparse []values.File
	var held int64 // the size of the files that the latest snapshot references, but no state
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
	} else {
		c.giveWay(c.roomLacked())
	}
	if held >= c.worthASnapshot(len(from) > 0) {
		markSnapshotFrees.Hit()
		c.snapshots.renew()
	}
}

// succeeded keeps the current state as a root. It is called before a received state replaces it.
func (c *collector) succeeded() { c.former = append(c.former, c.machine.Machine) }

// settled returns the files that are not being appended to. The states know all values in them.
func (c *collector) settled() []values.File {
	return slices.DeleteFunc(c.values.files.List(), func(f values.File) bool {
		return c.values.mayAddTo(f.Number) || c.transfers.mayAddTo(f.Number)
	})
}

// isRead reports whether a replaced state has values in a file. A backup may still be reading it.
func (c *collector) isRead(number uint32) bool {
	return slices.ContainsFunc(c.former, func(m *statemachine.Machine) bool {
		return m.FileUse(number).Bytes > 0
	})
}

var markSnapshotFrees = mark.New("a snapshot is due, as the last one keeps files of values from " +
	"going")

// worthASnapshot returns how many bytes of value files a snapshot must free to be worth its cost:
// at least its own size, and at least one full file. Less is enough for an idle member, unless
// cleaning is about to make more files unreferenced.
func (c *collector) worthASnapshot(cleaning bool) int64 {
	cost := c.snapshots.expectedBytes()
	if c.snapshots.rests() && !cleaning {
		return max(c.littleBytes(), cost/earlyPart)
	}
	return max(c.fileBytes(), cost)
}

// fileBytes returns the size of a full value file.
func (c *collector) fileBytes() int64 {
	return int64(cmp.Or(c.env.Config().Limits.ValueFileBytes, values.DefaultFileBytes))
}

// littleBytes returns how much garbage an idle member tolerates.
func (c *collector) littleBytes() int64 { return max(c.fileBytes()/restingPart, garbageLeast) }

// run runs work on SnapshotLane, and then done in the event loop unless the member has failed.
func (c *collector) run(work, done func()) {
	c.working++
	c.ports.SnapshotLane.Run(work, func() {
		c.working--
		if c.env.Err() == nil {
			done()
		}
	})
}

// goOn schedules the next pass for the next tick. Until then, pending values can use the lane.
func (c *collector) goOn() { c.ticks = min(c.ticks, 1) }

var markValuesRemoved = mark.New("a file of values is removed, as nothing in it is needed")

// remove deletes the snapshots that are not retained, and then the given value files. In this
// order no snapshot on disk ever references a deleted file, not even one that the WAL never
// recorded.
func (c *collector) remove(gone []uint32) {
	markValuesRemoved.HitIf(len(gone) > 0)
	removeSnapshots := c.past.removal(c.transfers.arriving()...)
	files := c.values.files
	var err error
	c.run(func() {
		err = removeSnapshots()
		if err == nil {
			err = files.Remove(gone...)
		}
	}, func() {
		c.unremoved = err != nil
		if c.unremoved {
			c.ticks = collectAgain
			c.env.Log(port.Warn, "failed to remove old snapshots or value files; will retry: "+
				"check the disk", "error", err)
		}
	})
}

// sparseFile is a value file that is mostly garbage.
type sparseFile struct {
	number uint32
	use    int64 // the size of its live values
	named  bool  // the latest snapshot references it, so it stays until the next snapshot
}

// toClean returns the sparse files that may be cleaned now. The file that is still filling waits
// until the member is idle, because new values are often replaced soon.
func (c *collector) toClean(sparse []values.File) (from []sparseFile) {
	c.stuck = slices.DeleteFunc(c.stuck, func(s stuckFile) bool { return c.env.Now() >= s.until })
	newest := c.values.newest()
	for _, f := range sparse {
		use := c.machine.FileUse(f.Number).Bytes
		filling := f.Number == newest && f.Bytes < c.fileBytes()
		waits := filling && (!c.snapshots.rests() || f.Bytes-use < c.littleBytes())
		stuck := slices.ContainsFunc(c.stuck, func(s stuckFile) bool {
			return s.number == f.Number
		})
		if !waits && !stuck && c.values.mayWrite() {
			from = append(from, sparseFile{f.Number, use, c.past.newestNames(f.Number)})
		}
	}
	return from
}

// fitting returns one batch of files whose copies fit in the free space. If the latest snapshot
// references one of them, the batch leaves reserve bytes for the next snapshot. A free space of -1
// is unknown, and counts as enough.
func fitting(files []sparseFile, room, reserve int64) (from []uint32) {
	var bytes, left int64
	for _, f := range files {
		leaves := left
		if f.named {
			leaves = reserve
		}
		if bytes < valuesAtOnce && (room < 0 || bytes+f.use+garbageLeast+leaves <= room) {
			from = append(from, f.number)
			bytes += f.use + garbageLeast
			left = leaves
		}
	}
	return from
}

var (
	markValuesCleaned = mark.Rare("what is needed of a file of values moves to another one")
	markValuesStuck   = mark.Rare("what is needed of a file of values can't move to another " +
		"one, as it is damaged")
	markValuesCramped = mark.Rare("what is needed of a file of values can't move to another " +
		"one, for want of room")
)

// clean copies the live values out of some of the sparse files.
//
// held reports that a snapshot would free files. In that case the snapshot takes priority as soon
// as space is low. Otherwise cleaning is the only way to free space, and leaves just what the next
// snapshot needs. That size is uncertain: the WAL since the last snapshot may add much or nothing,
// and a compaction may have removed any part. If only this uncertainty prevents cleaning, clean
// requests a snapshot, which resolves it.
func (c *collector) clean(sparse []sparseFile, held bool) {
	machine := c.machine.Machine
	files := c.values.files
	view := c.machine.Published()
	disk := c.ports.SnapshotDisk
	needed := c.snapshots.roomNeeded()
	ample := c.past.roomWanted()
	var room, least, reserve int64
	var from []uint32
	var moved moved
	c.run(c.values.job("move values to another file", func() (err error) {
		room = core.FreeBytes(disk)
		least, reserve = needed(room)
		if held {
			reserve = max(reserve, ample)
		}
		from = fitting(sparse, room, reserve)
		if len(from) > 0 {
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
			until := c.env.Now().Add(stuckTicks * c.env.Config().TickInterval)
			c.stuck = append(c.stuck, stuckFile{u.File, until})
		}
		c.stuck = slices.Compact(c.stuck)
		c.goOn()
	}))
}

// moved is the result of copying values: from[i] is now at to[i].
type moved struct {
	from   []statemachine.Moving
	to     []statemachine.Piece
	unread []unmoved
}

// unmoved is a value that could not be copied, because it is damaged.
type unmoved struct {
	statemachine.Moving
	err error
}

// move copies values to another file. Damaged values stay where they are. It blocks.
func move(files *values.Files, found []statemachine.Moving) (m moved, err error) {
	old := make([]statemachine.Piece, len(found))
	for i := range found {
		old[i] = found[i].Piece
	}
	m.to, err = files.Copy(old)
	if !errors.Is(err, wal.ErrCorrupt) {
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
			m.from = append(m.from, found[i])
			m.to = append(m.to, one...)
		}
	}
	return m, nil
}

var markPastRead = mark.Rare("a snapshot of the past is read for the files that it names")

// read determines which value files a snapshot of an earlier run references. This is done here so
// that startup does not wait for it.
func (c *collector) read(old core.SavedSnapshot) {
	markPastRead.Hit()
	disk := c.ports.SnapshotDisk
	known := c.env.Config().KnownFormat
	var files []uint32
	var err error
	c.run(func() { files, err = snapshot.Files(disk, old.Index, old.Term, known) }, func() {
		if err != nil {
			c.env.Log(port.Warn, "failed to read an old snapshot; value files that it may "+
				"reference are kept until it is removed: check the disk",
				"snapshot-index", old.Index, "error", err)
		}
		c.past.wasRead(old.Index, files, err == nil)
		c.goOn()
	})
}

// roomLacked returns how many bytes should be free, if an incoming snapshot or the space monitor
// has found too few, and 0 otherwise. A local snapshot frees space for itself, but under the
// NOSPACE alarm none may become due.
func (c *collector) roomLacked() int64 {
	room := c.transfers.takeLack()
	if room > 0 {
		return room + c.past.roomWanted()
	}
	if c.lowOnSpace() {
		return c.past.roomWanted()
	}
	return 0
}

// giveWay deletes retained history, and then the WAL that is kept only for followers, until the
// given number of bytes is free.
func (c *collector) giveWay(room int64) {
	if room <= 0 {
		return
	}
	makeRoom, madeRoom := c.past.room(room)
	// If a deletion fails, the next pass retries it and logs the error.
	c.run(func() { _ = makeRoom() }, func() {
		madeRoom()
		if len(c.past.saved) < 2 && !c.env.Stopping() {
			c.retention.makeRoom(room)
		}
	})
}
