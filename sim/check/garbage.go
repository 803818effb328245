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
	// noRoomTicks is for how long a member may write no values after a disk has refused something,
	// and stuckTicks for how long it may leave a file alone that has a damaged one.
	noRoomTicks, stuckTicks = 200, 600
)

// garbage is what a run knows of how a member collects its files of values.
type garbage struct {
	lookedAt time.Duration
	hurts    uint64
	// since is when each piece of work was given to a lane that is not done.
	since []time.Duration
	// calmAt is when the last disturbance is over.
	calmAt time.Duration
	// The files before the newest are to be within the bound at dueAt; 0: none are watched.
	dueAt          time.Duration
	newest         uint32
	needed, stored int64
	// margin is of the last piece of work in a lane: see Cleaned.
	margin margin
}

// margin is what there was around a piece of work on a disk that is short of room.
type margin struct {
	named []uint32 // by the newest snapshot
	// A snapshot takes about as much as the last one, or as is stored. room was left after the work.
	snapshot, room int64
}

// timedLane is a lane whose delays are noted.
type timedLane struct {
	port.Lane
	of *life
}

// Run implements port.Lane.
func (l timedLane) Run(work, done func()) {
	s, now := &l.of.garbage, l.of.checks.World.Now()
	s.since = append(s.since, now)
	disk, stored := l.of.Seat.Host.Disk("snap"), int64(0)
	if disk.Bounded() && l.of.Member != nil {
		stored = Stored(l.of.Process)
	}
	var m margin
	l.Lane.Run(func() {
		l.of.stepWrites = 0
		if work(); stored > 0 {
			m = l.of.marginNow(stored)
		}
	}, func() {
		i := slices.Index(s.since, now)
		s.since, s.margin = slices.Delete(s.since, i, i+1), m
		done()
	})
}

func (r *life) marginNow(stored int64) (m margin) {
	m.room, _ = r.Seat.Host.Disk("snap").Room() // never fails
	disk, _ := r.Seat.Host.Disk("snap").Peek()
	for _, one := range listSnapshots(disk) {
		if one.Index == r.Member.Status().SnapshotIndex {
			m.named, m.snapshot = r.namedBy(disk, one), min(one.Bytes, stored)
		}
	}
	return m
}

// cleaned is told of files whose values were copied. A file that the newest snapshot names goes only after the next
// one. So its copy must leave room for that.
func (r *life) cleaned(files []uint32) {
	m := r.garbage.margin
	i := slices.IndexFunc(files, func(f uint32) bool { return slices.Contains(m.named, f) })
	if i >= 0 && m.room < m.snapshot {
		r.checks.Failf("cleaning leaves room for the snapshot that frees the files",
			"%s has copied values of %s. Now %d bytes are free, and a snapshot takes %d",
			r.Seat.Name, values.Name(files[i]), m.room, m.snapshot)
	}
}

// disturb notes that a member may be kept from collecting for so many ticks.
func (r *life) disturb(ticks int) {
	run := r.checks
	verdict.Garbage.SkipIf(&run.Counts, r.garbage.dueAt != 0, verdict.BusyCollector)
	r.garbage.calmAt, r.garbage.dueAt = max(r.garbage.calmAt, run.World.Now()+run.Setup.Ticks(ticks)), 0
}

// noteDisturbances looks for what keeps a member from collecting.
func (r *life) noteDisturbances() {
	s, run, g := r.Seat, r.checks, &r.garbage
	slow := run.World.Now() - run.Setup.Ticks(slowTicks)
	status := r.Member.Status()
	switch hurts := s.Refusals(); {
	case LacksValues(s) || s.MayBeDamaged:
		r.disturb(stuckTicks)
	case hurts != max(g.hurts, s.RefusalsAtStart):
		g.hurts = hurts
		r.disturb(noRoomTicks)
	case g.lookedAt < slow, len(g.since) > 0 && g.since[0] < slow,
		status.Installing, status.SnapshotOverdue, r.roots.slow != nil, s.Stopping, s.Removed, r.Failed,
		r.lacksSpaceToCollect(), r.isRestoredCandidate():
		r.disturb(0)
	}
}

// isRestoredCandidate reports whether the member has only a backup, and so runs no task yet.
func (r *life) isRestoredCandidate() bool {
	status := r.Member.Status()
	return status.HistoryID == 0 && r.Member.TermOf(status.Applied) == node.RestoredEntryTerm &&
		status.Term > node.RestoredEntryTerm && status.Leader == 0
}

// lacksSpaceToCollect reports whether there is garbage, but too little free space to delete any.
// Deleting a file needs space for a copy of its live values and, if the latest snapshot references
// the file, for another snapshot.
func (r *life) lacksSpaceToCollect() bool {
	const copyOverhead = 64 // the header of the file that receives the copy
	if !r.Seat.Host.Disk("snap").Bounded() {
		return false
	}
	m := r.marginNow(Stored(r.Process))
	v := r.Member.AcquireView()
	defer v.Release()
	hasGarbage := false
	files, retained := ValueFiles(r.Seat), r.retainedFiles()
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
		if slices.Contains(m.named, f.Number) {
			needed += m.snapshot
		}
		if needed <= m.room {
			return false
		}
		hasGarbage = true
	}
	return hasGarbage
}

// spaceComesBack holds a member to the bound under load. It looks once a tick.
func (r *life) spaceComesBack() {
	run, s := r.checks, &r.garbage
	now := run.World.Now()
	if now < s.lookedAt+run.Setup.Ticks(1) || run.Setup.Node.Limits.ValueFileBytes == 0 || run.ByHand {
		return
	}
	r.noteDisturbances()
	if s.lookedAt = now; now <= s.calmAt {
		return
	}
	if s.dueAt == 0 {
		files := ValueFiles(r.Seat)
		if len(files) < 2 {
			return
		}
		disk, _ := r.Seat.Host.Disk("snap").Peek()
		s.dueAt = now + run.Setup.Ticks(CollectTicks+readTicks*max(0, len(listSnapshots(disk))-1))
		s.newest, s.needed, s.stored = files[len(files)-1].Number, r.needed(), 0
	}
	if s.stored = max(s.stored, Stored(r.Process)); now < s.dueAt {
		return
	}
	s.dueAt = 0
	run.Counts.SpaceLooks++
	verdict.Garbage.Pass(&run.Counts)
	if bytes, _ := r.bytesBefore(s.newest); bytes > spaceBound(run.Cluster, s.needed, s.stored) {
		run.Failf(SpacePromise,
			"the files of %s before %s take %d bytes. For %d ticks no more than %d were needed there, and %d stored",
			r.Seat.Name, values.Name(s.newest), bytes, CollectTicks, s.needed, s.stored)
	}
}

func spaceBound(r *cluster.Cluster, needed, stored int64) int64 {
	return 2*needed + stored + 2*int64(cmp.Or(r.Setup.Node.Limits.ValueFileBytes, values.DefaultFileBytes))
}

// ValueFiles are those on the seat's disk, oldest first.
func ValueFiles(s *cluster.Seat) (all []values.File) {
	disk, _ := s.Host.Disk("snap").Peek()
	names, _ := disk.List() // never fails, and neither does what follows
	for _, name := range names {
		if number, is := valueFileNumber(name); is {
			f, _ := disk.Open(name)
			size, _ := f.Size()
			all = append(all, values.File{Number: number, Bytes: size})
		}
	}
	return all
}

// retainedFiles returns the value files that retained snapshots reference, other than the latest.
func (r *life) retainedFiles() map[uint32]bool {
	disk, _ := r.Seat.Host.Disk("snap").Peek()
	newest, files := r.Member.Status().SnapshotIndex, map[uint32]bool{}
	for _, one := range listSnapshots(disk) {
		if r.checks.Setup.Node.RetainLog != (node.Retained{}) && one.Index < newest {
			for _, file := range r.namedBy(disk, one) {
				files[file] = true
			}
		}
	}
	return files
}

// bytesBefore is what the files before a number take: those that the past keeps, and all others.
func (r *life) bytesBefore(number uint32) (bytes, past int64) {
	ofPast := r.retainedFiles()
	v := r.Member.AcquireView()
	defer v.Release()
	for _, f := range ValueFiles(r.Seat) {
		switch {
		case f.Number >= number:
		case ofPast[f.Number] && len(v.Pieces(f.Number)) == 0:
			past += f.Bytes
		default:
			bytes += f.Bytes
		}
	}
	return bytes, past
}

// needed is what the values take in the files that the member's state leads to.
func (r *life) needed() (bytes int64) {
	v := r.Member.AcquireView()
	defer v.Release()
	for _, p := range Pieces(r.Seat, v) {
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
	r := c.lifeOf(s.Process)
	bytes, past := r.bytesBefore(math.MaxUint32)
	stored := Stored(r.Process)
	if needed := min(r.needed(), stored); bytes > spaceBound(s.Cluster, needed, stored) {
		return fmt.Sprintf("the files of %s take %d bytes. %d are needed there, and %d stored", s.Name, bytes, needed, stored)
	}
	if most := s.Cluster.Setup.Node.RetainLog.Bytes; most > 0 && past > most {
		return fmt.Sprintf("the past of %s keeps %d bytes of files, and may take %d", s.Name, past, most)
	}
	return ""
}
