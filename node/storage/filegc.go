package storage

import (
	"cmp"
	"errors"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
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
	history    *history
	retention  *retention
	snapshots  *snapshotter
	transfers  *Transfers
	lowOnSpace func() bool

	// oldStates are the states that received snapshots have replaced, while they have readers.
	oldStates []*statemachine.Machine
	// ticksLeft is the number of ticks until the next pass.
	ticksLeft int
	// jobs counts the unfinished jobs of the last pass.
	jobs int
	// removeFailed reports that the last deletion failed.
	removeFailed bool
	// stuck are the files that cannot be cleaned, because a live value is damaged.
	stuck []stuckFile
}

// stuckFile is a file that is not cleaned until peers have had time to repair its damaged values.
type stuckFile struct {
	number uint32
	until  port.Instant
}

const (
	// collectTicks is the number of ticks between two passes of an idle collector.
	collectTicks = 10
	// collectRetryTicks is the number of ticks until the next pass after a deletion failed.
	collectRetryTicks = 100
	// stuckTicks is how long a file with a damaged value is skipped, while peers supply the value.
	stuckTicks = 600
	// idleGarbageDivisor sets the garbage that an idle member tolerates, as a fraction of a full
	// file.
	idleGarbageDivisor = 16
	// fileOverheadBytes exceeds the size of a value file's header, which a new file would repeat.
	fileOverheadBytes = 64
)

// Tick implements core.Task.
func (c *collector) Tick(port.Instant) { c.ticksLeft = max(0, c.ticksLeft-1) }

// AfterApply runs a pass if one is due. It waits while a snapshot is being written, because the
// files that this snapshot references are not yet known. It cannot starve: there is a turn between
// any two snapshots, and in that turn the collector runs first. It also waits for a spool, whose
// unfinished file it would delete.
func (c *collector) AfterApply(uint64) {
	due := c.ticksLeft == 0 || c.history.hasGarbage
	if !due || c.jobs > 0 || c.env.Stopping() || c.snapshots.saving() || c.transfers.spool != nil {
		return
	}
	c.ticksLeft = collectTicks
	c.oldStates = slices.DeleteFunc(c.oldStates, (*statemachine.Machine).Retire)
	var garbage []uint32
	var sparse []values.File
	var pinned int64 // the size of the files that the latest snapshot references, but no state
	for _, f := range c.stableFiles() {
		switch live := c.machine.FileUse(f.Number).Bytes; {
		case live > 0 && 2*live <= f.Bytes:
			sparse = append(sparse, f)
		case live > 0 || c.usedByOldState(f.Number):
		case c.history.latestReferences(f.Number):
			pinned += f.Bytes
		default:
			garbage = append(garbage, f.Number)
		}
	}
	c.history.trim()
	garbage = slices.DeleteFunc(garbage, c.history.references)
	if len(garbage) > 0 || c.history.hasGarbage || c.removeFailed {
		c.remove(garbage)
	}
	cleanable := c.cleanable(sparse)
	if len(cleanable) > 0 {
		c.clean(cleanable, pinned > 0)
	}
	if old := c.history.firstUnread(); old != nil {
		c.readFileList(old.SavedSnapshot)
	} else {
		c.reclaim()
	}
	if pinned >= c.snapshotThreshold(len(cleanable) > 0) {
		markSnapshotFreesFiles.Hit()
		c.snapshots.renew()
	}
}

// retireState keeps the current state as a root. It is called before a received state replaces it.
func (c *collector) retireState() { c.oldStates = append(c.oldStates, c.machine.Machine) }

// stableFiles returns the files that are not being appended to. The states know all values in them.
func (c *collector) stableFiles() []values.File {
	return slices.DeleteFunc(c.values.files.List(), func(f values.File) bool {
		return c.values.mayAppendTo(f.Number) || c.transfers.mayAppendTo(f.Number)
	})
}

// usedByOldState reports whether a replaced state has values in a file. A backup may still be
// reading it.
func (c *collector) usedByOldState(number uint32) bool {
	return slices.ContainsFunc(c.oldStates, func(m *statemachine.Machine) bool {
		return m.FileUse(number).Bytes > 0
	})
}

var markSnapshotFreesFiles = mark.New("a snapshot is due because the latest one pins value files")

// snapshotThreshold returns how many bytes of value files a snapshot must free to be worth its
// cost: at least its own size, and at least one full file. Less is enough for an idle member,
// unless cleaning is about to make more files unreferenced.
func (c *collector) snapshotThreshold(cleaning bool) int64 {
	cost := c.snapshots.sizes().MinSnapshot()
	if c.snapshots.idle() && !cleaning {
		return max(c.idleGarbageBytes(), cost/earlyDivisor)
	}
	return max(c.fileBytes(), cost)
}

// fileBytes returns the size of a full value file.
func (c *collector) fileBytes() int64 {
	return int64(cmp.Or(c.env.Config().Limits.ValueFileBytes, values.DefaultFileBytes))
}

// idleGarbageBytes returns how much garbage an idle member tolerates.
func (c *collector) idleGarbageBytes() int64 {
	return max(c.fileBytes()/idleGarbageDivisor, fileOverheadBytes)
}

// run runs work on SnapshotLane, and then done in the event loop unless the member has failed.
func (c *collector) run(work, done func()) {
	c.jobs++
	c.ports.SnapshotLane.Run(work, func() {
		c.jobs--
		if c.env.Err() == nil {
			done()
		}
	})
}

// runAgainSoon schedules the next pass for the next tick. Until then, pending values can use the
// lane.
func (c *collector) runAgainSoon() { c.ticksLeft = min(c.ticksLeft, 1) }

var markValuesRemoved = mark.New("an unreferenced value file is deleted")

// remove deletes the snapshots that are not retained, and then the given value files. In this
// order no snapshot on disk ever references a deleted file, not even one that the WAL never
// recorded.
func (c *collector) remove(garbage []uint32) {
	markValuesRemoved.HitIf(len(garbage) > 0)
	removeSnapshots := c.history.removeJob(c.transfers.arriving()...)
	files := c.values.files
	var err error
	c.run(func() {
		err = removeSnapshots()
		if err == nil {
			err = files.Remove(garbage...)
		}
	}, func() {
		c.removeFailed = err != nil
		if c.removeFailed {
			c.ticksLeft = collectRetryTicks
			c.env.Log(port.Warn, "failed to remove old snapshots or value files; will retry: "+
				"check the disk", "error", err)
		}
	})
}

// cleanable returns the sparse files that may be cleaned now. The file that is still filling waits
// until the member is idle, because new values are often replaced soon.
func (c *collector) cleanable(sparse []values.File) (from []space.Candidate) {
	c.stuck = slices.DeleteFunc(c.stuck, func(s stuckFile) bool { return c.env.Now() >= s.until })
	newest := c.values.newest()
	for _, f := range sparse {
		live := c.machine.FileUse(f.Number).Bytes
		filling := f.Number == newest && f.Bytes < c.fileBytes()
		waits := filling && (!c.snapshots.idle() || f.Bytes-live < c.idleGarbageBytes())
		stuck := slices.ContainsFunc(c.stuck, func(s stuckFile) bool {
			return s.number == f.Number
		})
		if !waits && !stuck && c.values.mayWrite() {
			from = append(from, space.Candidate{
				Number:     f.Number,
				CopyBytes:  live + fileOverheadBytes,
				InSnapshot: c.history.latestReferences(f.Number),
			})
		}
	}
	return from
}

var (
	markValuesCleaned = mark.Rare(
		"the live values of a sparse value file are copied to another file")
	markValuesStuck = mark.Rare(
		"a sparse value file cannot be cleaned because a live value is damaged")
	markCleaningNoSpace = mark.Rare("a sparse value file cannot be cleaned for lack of disk space")
)

// clean copies the live values out of as many candidates as the free space allows. If it allows
// none, clean may request a snapshot. snapshotFrees reports that a snapshot would free files.
func (c *collector) clean(candidates []space.Candidate, snapshotFrees bool) {
	machine := c.machine.Machine
	files := c.values.files
	view := c.machine.Published()
	disks := c.snapshots.disks()
	sizes := c.snapshots.sizes()
	cleaning := space.Cleaning{
		Candidates:    candidates,
		BatchBytes:    int64(valueBatchBytes.Get()),
		SnapshotFrees: snapshotFrees,
	}
	var from []uint32
	var snapshotHelps bool
	var moved copyResult
	c.run(c.values.job("move values to another file", func() (err error) {
		from, snapshotHelps = space.PlanCopies(cleaning, sizes, disks.free())
		if len(from) > 0 {
			moved, err = copyValues(files, view.Extents(from...))
		}
		return err
	}, func() {
		if len(from) == 0 {
			markCleaningNoSpace.Hit()
			// A compaction may have removed any part of the latest snapshot.
			if snapshotHelps || c.snapshots.compactedSince() {
				c.snapshots.renew()
			}
			return
		}
		markValuesCleaned.Hit()
		c.ports.Observer.Cleaned(from)
		machine.Moved(moved.from, moved.to)
		for _, d := range moved.damaged {
			markValuesStuck.Hit()
			machine.ReportUnreadable(d.Moving, d.err)
			until := c.env.Now().Add(stuckTicks * c.env.Config().TickInterval)
			c.stuck = append(c.stuck, stuckFile{d.File, until})
		}
		c.stuck = slices.Compact(c.stuck)
		c.runAgainSoon()
	}))
}

// copyResult is the result of copying values: from[i] is now at to[i].
type copyResult struct {
	from    []store.Moving
	to      []store.Extent
	damaged []damagedValue
}

// damagedValue is a value that could not be copied, because it is damaged.
type damagedValue struct {
	store.Moving
	err error
}

// copyValues copies values to another file. Damaged values stay where they are. It blocks.
func copyValues(files *values.Files, found []store.Moving) (m copyResult, err error) {
	old := make([]store.Extent, len(found))
	for i := range found {
		old[i] = found[i].Extent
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
			m.damaged = append(m.damaged, damagedValue{found[i], err})
		case err != nil:
			return m, err
		default:
			m.from = append(m.from, found[i])
			m.to = append(m.to, one...)
		}
	}
	return m, nil
}

var markOldSnapshotRead = mark.Rare(
	"an old snapshot is read to find the value files that it references")

// readFileList determines which value files a snapshot of an earlier run references. This is done
// here so that startup does not wait for it.
func (c *collector) readFileList(old core.SavedSnapshot) {
	markOldSnapshotRead.Hit()
	disk := c.ports.SnapshotDisk
	known := c.env.Config().KnownFormat
	var files []uint32
	var err error
	c.run(func() { files, err = snapshot.Files(disk, old.Index, old.Term, known) }, func() {
		if err != nil {
			c.env.Log(port.Warn, "failed to read an old snapshot; value files that it may "+
				"reference are kept until a retry succeeds: check the disk",
				"snapshot-index", old.Index, "error", err)
		}
		c.history.setFiles(old.Index, files, err == nil)
		c.runAgainSoon()
	})
}

// reclaim deletes retained history and old WAL segments, if an incoming snapshot or the space
// monitor has found too little free space. Old snapshots are deleted first, as they are useless
// without the WAL after them.
func (c *collector) reclaim() {
	ingest := c.transfers.takeWantedFree()
	target := c.snapshots.sizes().TargetBetweenSnapshots(ingest, c.lowOnSpace())
	if target == 0 {
		return
	}
	remove, removed := c.history.reclaimJob(target)
	// If a deletion fails, the next pass retries it and logs the error.
	c.run(func() { _ = remove() }, func() {
		removed()
		if len(c.history.snapshots) < 2 && !c.env.Stopping() {
			c.retention.reclaim(target)
		}
	})
}
