package check

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

// Value files take at most three times the stored data, plus two full files. More exactly: twice
// their live values, as a file may be half garbage, plus the stored size, which is the cost of
// another snapshot. Files that only retained snapshots reference are extra.
//
// Collection takes time. So under load the bound covers the files and live values of some seconds
// ago. On an idle cluster it covers all files.

// SpaceInvariant names the invariant above, the space bound of value files. It is checked here
// under load, and by a scenario when idle.
const InvariantSpace = "files of values go when they are garbage"

// Times in ticks.
const (
	// CollectTicks is how long garbage may stay on an undisturbed member. readTicks is added for
	// each retained snapshot, which a restarted member must read first.
	CollectTicks, readTicks = 60, 10
	// slowTicks is how long a disk job or a pause may take without deferring the check.
	slowTicks = 5
	// noSpaceTicks is how long a member may write no values after an I/O error, and stuckTicks how
	// long it may skip a file with a damaged value.
	noSpaceTicks, stuckTicks = 200, 600
)

// garbageState tracks a process's collection of value files.
type garbageState struct {
	checkedAt time.Duration
	ioErrors  uint64
	// pendingSince has the submission time of each unfinished lane job.
	pendingSince []time.Duration
	// deferredUntil is when the last disturbance ends.
	deferredUntil time.Duration
	// The files numbered below newest must be within the bound at dueAt, unless dueAt is 0.
	// referenced and stored are the sizes from which the bound is computed.
	dueAt              time.Duration
	newest             uint32
	referenced, stored int64
	// savesOldState is set while a client reads a state that a peer's snapshot has replaced.
	savesOldState bool
	// margin is that of the last lane job: see checkCleaningMargin.
	margin spaceMargin
}

// spaceMargin describes a bounded disk after a lane job.
type spaceMargin struct {
	referenced []uint32 // files of the newest snapshot
	// snapshotBytes estimates the next snapshot: the smaller of the last one and the stored size.
	snapshotBytes, freeBytes int64
}

// timedLane is a lane that records its delays.
type timedLane struct {
	port.Lane
	owner *processState
}

// Run implements port.Lane.
func (l timedLane) Run(work, done func()) {
	g, now := &l.owner.garbage, l.owner.checks.World.Now()
	g.pendingSince = append(g.pendingSince, now)
	disk, stored := l.owner.Replica.Host.Disk("snap"), int64(0)
	if disk.Bounded() && l.owner.Member != nil {
		stored = StoredBytes(l.owner.Process)
	}
	var m spaceMargin
	l.Lane.Run(func() {
		l.owner.stepWrites = 0
		work()
		if stored > 0 {
			m = l.owner.currentMargin(stored)
		}
	}, func() {
		i := slices.Index(g.pendingSince, now)
		g.pendingSince = slices.Delete(g.pendingSince, i, i+1)
		g.margin = m
		done()
	})
}

func (ps *processState) currentMargin(stored int64) (m spaceMargin) {
	m.freeBytes, _ = ps.Replica.Host.Disk("snap").FreeSpace() // never fails
	disk, _ := ps.Replica.Host.Disk("snap").Peek()
	for _, snap := range listSnapshots(disk) {
		if snap.Index == ps.Member.Status().SnapshotIndex {
			m.referenced = ps.referencedFiles(disk, snap)
			m.snapshotBytes = min(snap.Bytes, stored)
		}
	}
	return m
}

// checkCleaningMargin is called with files whose values were copied. A file that the newest
// snapshot references is deleted only after the next snapshot, so the copy must leave space for
// that.
func (ps *processState) checkCleaningMargin(files []uint32) {
	m := ps.garbage.margin
	i := slices.IndexFunc(files, func(f uint32) bool { return slices.Contains(m.referenced, f) })
	if i >= 0 && m.freeBytes < m.snapshotBytes {
		ps.checks.Failf("cleaning leaves room for the snapshot that frees the files",
			"%s has copied values of %s. Now %d bytes are free, and a snapshot takes %d",
			ps.Replica.Name, values.Name(files[i]), m.freeBytes, m.snapshotBytes)
	}
}

// deferGarbageCheck suspends the check for a number of ticks, in which collection may be blocked.
func (ps *processState) deferGarbageCheck(ticks int) {
	c := ps.checks
	skips.Garbage.SkipIf(&c.Counts, ps.garbage.dueAt != 0, skips.BusyCollector)
	ps.garbage.deferredUntil = max(ps.garbage.deferredUntil, c.World.Now()+c.Setup.Ticks(ticks))
	ps.garbage.dueAt = 0
}

// detectCollectorDelays defers the check if anything keeps the member from collecting.
func (ps *processState) detectCollectorDelays() {
	s, c, g := ps.Replica, ps.checks, &ps.garbage
	slowBefore := c.World.Now() - c.Setup.Ticks(slowTicks)
	status := ps.Member.Status()
	g.savesOldState = g.savesOldState && c.Saving == s
	switch ioErrors := s.Refusals(); {
	case LacksValues(s) || s.MayBeDamaged:
		ps.deferGarbageCheck(stuckTicks)
	case ioErrors != max(g.ioErrors, s.RefusalsAtStart):
		g.ioErrors = ioErrors
		ps.deferGarbageCheck(noSpaceTicks)
		if s.Host.Disk("snap").ReadFailed("") {
			ps.deferGarbageCheck(stuckTicks)
		}
	case g.checkedAt < slowBefore, len(g.pendingSince) > 0 && g.pendingSince[0] < slowBefore,
		status.Installing, status.SnapshotOverdue, ps.roots.slowView != nil, s.Stopping, s.Removed, ps.Failed,
		g.savesOldState, ps.lacksSpaceToCollect(), ps.isRestoredCandidate():
		ps.deferGarbageCheck(0)
	}
}

// isRestoredCandidate reports whether the member has only a backup, and so runs no task yet.
func (ps *processState) isRestoredCandidate() bool {
	status := ps.Member.Status()
	return status.HistoryID == 0 && ps.Member.TermOf(status.Applied) == core.RestoredEntryTerm &&
		status.Term > core.RestoredEntryTerm && status.Leader == 0
}

// lacksSpaceToCollect reports whether there is garbage, but too little free space to delete any.
// Deleting a file needs space for a copy of its live values and, if the latest snapshot references
// the file, for another snapshot.
func (ps *processState) lacksSpaceToCollect() bool {
	const copyOverhead = 64 // the header of the file that receives the copy
	if !ps.Replica.Host.Disk("snap").Bounded() {
		return false
	}
	m := ps.currentMargin(StoredBytes(ps.Process))
	v := ps.Member.AcquireView()
	defer v.Release()
	hasGarbage := false
	files, retained := ValueFiles(ps.Replica), ps.retainedFiles()
	for _, f := range files[:max(0, len(files)-1)] { // the last file is still being written
		var needed int64
		for _, p := range v.Extents(f.Number) {
			needed += int64(p.Bytes)
		}
		if 2*needed > f.Bytes || needed == 0 && retained[f.Number] {
			continue // not garbage
		}
		if needed > 0 {
			needed += copyOverhead
		}
		if slices.Contains(m.referenced, f.Number) {
			needed += m.snapshotBytes
		}
		if needed <= m.freeBytes {
			return false
		}
		hasGarbage = true
	}
	return hasGarbage
}

// checkGarbage checks the space bound under load, once per tick.
func (ps *processState) checkGarbage() {
	c, g := ps.checks, &ps.garbage
	now := c.World.Now()
	if now < g.checkedAt+c.Setup.Ticks(1) || c.Setup.Node.Limits.ValueFileBytes == 0 || c.Manual {
		return
	}
	ps.detectCollectorDelays()
	g.checkedAt = now
	if now <= g.deferredUntil {
		return
	}
	if g.dueAt == 0 {
		files := ValueFiles(ps.Replica)
		if len(files) < 2 {
			return
		}
		disk, _ := ps.Replica.Host.Disk("snap").Peek()
		g.dueAt = now + c.Setup.Ticks(CollectTicks+readTicks*max(0, len(listSnapshots(disk))-1))
		g.newest, g.referenced, g.stored = files[len(files)-1].Number, ps.referencedBytes(), 0
	}
	g.stored = max(g.stored, StoredBytes(ps.Process))
	if now < g.dueAt {
		return
	}
	g.dueAt = 0
	c.Counts.SpaceChecks++
	skips.Garbage.Pass(&c.Counts)
	if bytes, _ := ps.bytesBefore(g.newest); bytes > spaceBound(c.Cluster, g.referenced, g.stored) {
		c.Failf(InvariantSpace,
			"the files of %s before %s take %d bytes. For %d ticks at most %d were referenced, and %d stored",
			ps.Replica.Name, values.Name(g.newest), bytes, CollectTicks, g.referenced, g.stored)
	}
}

func spaceBound(c *cluster.Cluster, referenced, stored int64) int64 {
	return 2*referenced + stored + 2*int64(cmp.Or(c.Setup.Node.Limits.ValueFileBytes, values.DefaultFileBytes))
}

// ValueFiles returns the value files on a member's disk, oldest first.
func ValueFiles(s *cluster.Replica) (all []values.File) {
	disk, _ := s.Host.Disk("snap").Peek()
	names, _ := disk.List() // never fails, nor do Open and Size
	for _, name := range names {
		if number, ok := valueFileNumber(name); ok {
			f, _ := disk.Open(name)
			size, _ := f.Size()
			all = append(all, values.File{Number: number, Bytes: size})
		}
	}
	return all
}

// retainedFiles returns the value files that retained snapshots reference, other than the latest.
func (ps *processState) retainedFiles() map[uint32]bool {
	disk, _ := ps.Replica.Host.Disk("snap").Peek()
	newest, files := ps.Member.Status().SnapshotIndex, map[uint32]bool{}
	for _, snap := range listSnapshots(disk) {
		if ps.checks.Setup.Node.RetainLog != (core.Retained{}) && snap.Index < newest {
			for _, file := range ps.referencedFiles(disk, snap) {
				files[file] = true
			}
		}
	}
	return files
}

// bytesBefore returns the size of the files before a number. Those that only retained snapshots
// need count as retained.
func (ps *processState) bytesBefore(number uint32) (bytes, retained int64) {
	retainedFiles := ps.retainedFiles()
	v := ps.Member.AcquireView()
	defer v.Release()
	for _, f := range ValueFiles(ps.Replica) {
		switch {
		case f.Number >= number:
		case retainedFiles[f.Number] && len(v.Extents(f.Number)) == 0:
			retained += f.Bytes
		default:
			bytes += f.Bytes
		}
	}
	return bytes, retained
}

// referencedBytes returns the size of the live values in the member's files.
func (ps *processState) referencedBytes() (bytes int64) {
	v := ps.Member.AcquireView()
	defer v.Release()
	for _, p := range Extents(ps.Replica, v) {
		bytes += int64(p.Bytes)
	}
	return bytes
}

// StoredBytes returns the number of bytes that a member stores.
func StoredBytes(p *cluster.Process) int64 {
	v := p.Member.AcquireView()
	defer v.Release()
	bytes, _ := v.Sizes()
	return bytes
}

// ExcessSpace describes how an idle member exceeds the space bound, or returns "".
func (c *Checks) ExcessSpace(s *cluster.Replica) string {
	if s.Process == nil {
		return s.Name + " is down"
	}
	ps := c.stateOf(s.Process)
	bytes, retained := ps.bytesBefore(math.MaxUint32)
	stored := StoredBytes(ps.Process)
	if referenced := min(ps.referencedBytes(), stored); bytes > spaceBound(s.Cluster, referenced, stored) {
		return fmt.Sprintf("the files of %s take %d bytes. %d are referenced, and %d stored", s.Name, bytes, referenced, stored)
	}
	if limit := s.Cluster.Setup.Node.RetainLog.Bytes; limit > 0 && retained > limit {
		return fmt.Sprintf("the retained snapshots of %s keep %d bytes of files, and the limit is %d", s.Name, retained, limit)
	}
	return ""
}
