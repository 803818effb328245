package check

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
)

// Files of values take no more than three times what is stored, and two full files. More exactly:
// twice what their values take, as a file may be half garbage, and as much as is stored, which is
// what another snapshot would cost. What only snapshots of the past name comes on top.
//
// Garbage takes a while to go. So under load the bound is about the files that were there some
// seconds ago, and what was needed then. At rest it is about all.

// SpacePromise is held under load here, and at rest by a scenario.
const SpacePromise = "files of values go when they are garbage"

// Times in ticks.
const (
	// CollectTicks is how long garbage may stay while nothing disturbs a member, and readTicks how
	// much longer for each snapshot of the past, which a start has yet to read.
	CollectTicks, readTicks = 60, 10
	// slowTicks is how long a piece of work on a disk may take, or a pause, without disturbing.
	slowTicks = 5
	// noSpaceTicks is for how long a member may write no values after a disk has refused something,
	// and stuckTicks for how long it may leave a file alone that has a damaged one.
	noSpaceTicks, stuckTicks = 200, 600
)

// garbageState is what a run knows of how a member collects its files of values.
type garbageState struct {
	checkedAt time.Duration
	ioErrors  uint64
	// pendingSince is when each piece of work was given to a lane that is not done.
	pendingSince []time.Duration
	// deferredUntil is when the last disturbance is over.
	deferredUntil time.Duration
	// The files before the newest are to be within the bound at dueAt; 0: none are watched.
	dueAt              time.Duration
	newest             uint32
	referenced, stored int64
	// margin is of the last piece of work in a lane: see Cleaned.
	margin spaceMargin
}

// spaceMargin is what there was around a piece of work on a disk that is short of room.
type spaceMargin struct {
	referenced []uint32 // by the newest snapshot
	// A snapshot takes about as much as the last one, or as is stored. room was left after the work.
	snapshotBytes, freeBytes int64
}

// timedLane is a lane whose delays are noted.
type timedLane struct {
	port.Lane
	owner *processState
}

// Run implements port.Lane.
func (l timedLane) Run(work, done func()) {
	g, now := &l.owner.garbage, l.owner.checks.World.Now()
	g.pendingSince = append(g.pendingSince, now)
	disk, stored := l.owner.Seat.Host.Disk("snap"), int64(0)
	if disk.Bounded() && l.owner.Member != nil {
		stored = Stored(l.owner.Process)
	}
	var m spaceMargin
	l.Lane.Run(func() {
		l.owner.stepWrites = 0
		if work(); stored > 0 {
			m = l.owner.currentMargin(stored)
		}
	}, func() {
		i := slices.Index(g.pendingSince, now)
		g.pendingSince, g.margin = slices.Delete(g.pendingSince, i, i+1), m
		done()
	})
}

func (ps *processState) currentMargin(stored int64) (m spaceMargin) {
	m.freeBytes, _ = ps.Seat.Host.Disk("snap").Room() // never fails
	disk, _ := ps.Seat.Host.Disk("snap").Peek()
	for _, snap := range listSnapshots(disk) {
		if snap.Index == ps.Member.Status().SnapshotIndex {
			m.referenced, m.snapshotBytes = ps.referencedFiles(disk, snap), min(snap.Bytes, stored)
		}
	}
	return m
}

// checkCleaningMargin is told of files whose values were copied. A file that the newest snapshot names goes only after the next
// one. So its copy must leave room for that.
func (ps *processState) checkCleaningMargin(files []uint32) {
	m := ps.garbage.margin
	i := slices.IndexFunc(files, func(f uint32) bool { return slices.Contains(m.referenced, f) })
	if i >= 0 && m.freeBytes < m.snapshotBytes {
		ps.checks.Failf("cleaning leaves room for the snapshot that frees the files",
			"%s has copied values of %s. Now %d bytes are free, and a snapshot takes %d",
			ps.Seat.Name, values.Name(files[i]), m.freeBytes, m.snapshotBytes)
	}
}

// deferGarbageCheck notes that a member may be kept from collecting for so many ticks.
func (ps *processState) deferGarbageCheck(ticks int) {
	c := ps.checks
	verdict.Garbage.SkipIf(&c.Counts, ps.garbage.dueAt != 0, verdict.BusyCollector)
	ps.garbage.deferredUntil, ps.garbage.dueAt = max(ps.garbage.deferredUntil, c.World.Now()+c.Setup.Ticks(ticks)), 0
}

// detectCollectorDelays looks for what keeps a member from collecting.
func (ps *processState) detectCollectorDelays() {
	s, c, g := ps.Seat, ps.checks, &ps.garbage
	slow := c.World.Now() - c.Setup.Ticks(slowTicks)
	status := ps.Member.Status()
	switch ioErrors := s.Refusals(); {
	case LacksValues(s) || s.MayBeDamaged:
		ps.deferGarbageCheck(stuckTicks)
	case ioErrors != max(g.ioErrors, s.RefusalsAtStart):
		g.ioErrors = ioErrors
		ps.deferGarbageCheck(noSpaceTicks)
	case g.checkedAt < slow, len(g.pendingSince) > 0 && g.pendingSince[0] < slow,
		status.Installing, status.SnapshotOverdue, ps.roots.slowView != nil, s.Stopping, s.Removed, ps.Failed,
		ps.lacksSpaceToCollect(), ps.isRestoredCandidate():
		ps.deferGarbageCheck(0)
	}
}

// isRestoredCandidate reports whether the member has only a backup, and so runs no task yet.
func (ps *processState) isRestoredCandidate() bool {
	status := ps.Member.Status()
	return status.HistoryID == 0 && ps.Member.TermOf(status.Applied) == node.RestoredEntryTerm &&
		status.Term > node.RestoredEntryTerm && status.Leader == 0
}

// lacksSpaceToCollect reports whether there is garbage, but too little free space to delete any.
// Deleting a file needs space for a copy of its live values and, if the latest snapshot references
// the file, for another snapshot.
func (ps *processState) lacksSpaceToCollect() bool {
	const copyOverhead = 64 // the header of the file that receives the copy
	if !ps.Seat.Host.Disk("snap").Bounded() {
		return false
	}
	m := ps.currentMargin(Stored(ps.Process))
	v := ps.Member.AcquireView()
	defer v.Release()
	hasGarbage := false
	files, retained := ValueFiles(ps.Seat), ps.retainedFiles()
	for _, f := range files[:max(0, len(files)-1)] { // the last file is still being written
		var needed int64
		for _, p := range v.Pieces(f.Number) {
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

// checkGarbage holds a member to the bound under load. It looks once a tick.
func (ps *processState) checkGarbage() {
	c, g := ps.checks, &ps.garbage
	now := c.World.Now()
	if now < g.checkedAt+c.Setup.Ticks(1) || c.Setup.Node.Limits.ValueFileBytes == 0 || c.ByHand {
		return
	}
	ps.detectCollectorDelays()
	if g.checkedAt = now; now <= g.deferredUntil {
		return
	}
	if g.dueAt == 0 {
		files := ValueFiles(ps.Seat)
		if len(files) < 2 {
			return
		}
		disk, _ := ps.Seat.Host.Disk("snap").Peek()
		g.dueAt = now + c.Setup.Ticks(CollectTicks+readTicks*max(0, len(listSnapshots(disk))-1))
		g.newest, g.referenced, g.stored = files[len(files)-1].Number, ps.referencedBytes(), 0
	}
	if g.stored = max(g.stored, Stored(ps.Process)); now < g.dueAt {
		return
	}
	g.dueAt = 0
	c.Counts.SpaceLooks++
	verdict.Garbage.Pass(&c.Counts)
	if bytes, _ := ps.bytesBefore(g.newest); bytes > spaceBound(c.Cluster, g.referenced, g.stored) {
		c.Failf(SpacePromise,
			"the files of %s before %s take %d bytes. For %d ticks no more than %d were needed there, and %d stored",
			ps.Seat.Name, values.Name(g.newest), bytes, CollectTicks, g.referenced, g.stored)
	}
}

func spaceBound(c *cluster.Cluster, needed, stored int64) int64 {
	return 2*needed + stored + 2*int64(cmp.Or(c.Setup.Node.Limits.ValueFileBytes, values.DefaultFileBytes))
}

// ValueFiles are those on the seat's disk, oldest first.
func ValueFiles(s *cluster.Seat) (all []values.File) {
	disk, _ := s.Host.Disk("snap").Peek()
	names, _ := disk.List() // never fails, and neither does what follows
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
	disk, _ := ps.Seat.Host.Disk("snap").Peek()
	newest, files := ps.Member.Status().SnapshotIndex, map[uint32]bool{}
	for _, snap := range listSnapshots(disk) {
		if ps.checks.Setup.Node.RetainLog != (node.Retained{}) && snap.Index < newest {
			for _, file := range ps.referencedFiles(disk, snap) {
				files[file] = true
			}
		}
	}
	return files
}

// bytesBefore is what the files before a number take: those that the past keeps, and all others.
func (ps *processState) bytesBefore(number uint32) (bytes, retained int64) {
	retainedFiles := ps.retainedFiles()
	v := ps.Member.AcquireView()
	defer v.Release()
	for _, f := range ValueFiles(ps.Seat) {
		switch {
		case f.Number >= number:
		case retainedFiles[f.Number] && len(v.Pieces(f.Number)) == 0:
			retained += f.Bytes
		default:
			bytes += f.Bytes
		}
	}
	return bytes, retained
}

// referencedBytes is what the values take in the files that the member's state leads to.
func (ps *processState) referencedBytes() (bytes int64) {
	v := ps.Member.AcquireView()
	defer v.Release()
	for _, p := range Pieces(ps.Seat, v) {
		bytes += int64(p.Bytes)
	}
	return bytes
}

// Stored is how many bytes a member stores.
func Stored(p *cluster.Process) int64 {
	v := p.Member.AcquireView()
	defer v.Release()
	bytes, _ := v.Sizes()
	return bytes
}

// TakesTooMuch says how a member at rest is beyond the bound; empty: it is not.
func (c *Checks) TakesTooMuch(s *cluster.Seat) string {
	if s.Process == nil {
		return s.Name + " is down"
	}
	ps := c.stateOf(s.Process)
	bytes, retained := ps.bytesBefore(math.MaxUint32)
	stored := Stored(ps.Process)
	if needed := min(ps.referencedBytes(), stored); bytes > spaceBound(s.Cluster, needed, stored) {
		return fmt.Sprintf("the files of %s take %d bytes. %d are needed there, and %d stored", s.Name, bytes, needed, stored)
	}
	if limit := s.Cluster.Setup.Node.RetainLog.Bytes; limit > 0 && retained > limit {
		return fmt.Sprintf("the past of %s keeps %d bytes of files, and may take %d", s.Name, retained, limit)
	}
	return ""
}
