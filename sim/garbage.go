package sim

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/sim/workload"
)

// Files of values take no more than three times what is stored, and two full files. More exactly:
// twice what their values take, as a file may be half garbage, and as much as is stored, which is
// what another snapshot would cost. What only snapshots of the past name comes on top.
//
// Garbage takes a while to go. So under load the bound is about the files that were there some
// seconds ago, and what was needed then. At rest it is about all.

const spacePromise = "files of values go when they are garbage"

// Times in ticks.
const (
	// collectTicks is how long garbage may stay while nothing disturbs a member, and readTicks how
	// much longer for each snapshot of the past, which a start has yet to read.
	collectTicks, readTicks = 60, 10
	// slowTicks is how long a piece of work on a disk may take, or a pause, without disturbing.
	slowTicks = 5
	// noRoomTicks is for how long a member may write no values after a disk has refused something,
	// and stuckTicks for how long it may leave a file alone that has a damaged one.
	noRoomTicks, stuckTicks = 200, 600
)

// collectWithin is how soon after the last request the bound holds for all files.
const collectWithin = time.Minute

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
	of *resident
}

// Run implements port.Lane.
func (l timedLane) Run(work, done func()) {
	s, now := &l.of.garbage, l.of.seat.run.world.Now()
	s.since = append(s.since, now)
	disk, stored := l.of.seat.host.Disk("snap"), int64(0)
	if disk.Bounded() && l.of.member != nil {
		stored = l.of.stored()
	}
	var m margin
	l.Lane.Run(func() {
		if work(); stored > 0 {
			m = l.of.marginNow(stored)
		}
	}, func() {
		i := slices.Index(s.since, now)
		s.since, s.margin = slices.Delete(s.since, i, i+1), m
		done()
	})
}

func (r *resident) marginNow(stored int64) (m margin) {
	m.room, _ = r.seat.host.Disk("snap").Room() // never fails
	disk, _ := r.seat.host.Disk("snap").Peek()
	for _, one := range listSnapshots(disk) {
		if one.Index == r.member.Status().SnapshotIndex {
			m.named, m.snapshot = r.namedBy(disk, one), min(one.Bytes, stored)
		}
	}
	return m
}

// Cleaned implements node.Observer. A file that the newest snapshot names goes only after the next
// one. So its copy must leave room for that.
func (r *resident) Cleaned(files []uint32) {
	m := r.garbage.margin
	i := slices.IndexFunc(files, func(f uint32) bool { return slices.Contains(m.named, f) })
	if i >= 0 && m.room < m.snapshot {
		r.seat.run.fail(&Failure{Promise: "cleaning leaves room for the snapshot that frees the files", Story: fmt.Sprintf(
			"%s has copied values of %s. Now %d bytes are free, and a snapshot takes %d",
			r.seat.name, values.Name(files[i]), m.room, m.snapshot)})
	}
}

func (r *Run) ticks(n int) time.Duration { return time.Duration(n) * r.setup.Node.TickInterval }

// disturb notes that a member may be kept from collecting for so many ticks.
func (r *resident) disturb(ticks int) {
	run := r.seat.run
	r.garbage.calmAt, r.garbage.dueAt = max(r.garbage.calmAt, run.world.Now()+run.ticks(ticks)), 0
}

// noteDisturbances looks for what keeps a member from collecting.
func (r *resident) noteDisturbances() {
	s, run, g := r.seat, r.seat.run, &r.garbage
	slow := run.world.Now() - run.ticks(slowTicks)
	status := r.member.Status()
	switch hurts := s.hurtsNow(); {
	case s.hurt() || s.stood:
		r.disturb(stuckTicks)
	case hurts != max(g.hurts, s.hurts):
		g.hurts = hurts
		r.disturb(noRoomTicks)
	case g.lookedAt < slow, len(g.since) > 0 && g.since[0] < slow,
		status.Installing, status.SnapshotOverdue, r.roots.slow != nil, s.stopping, s.removed, r.failed:
		r.disturb(0)
	}
}

// spaceComesBack holds a member to the bound under load. It looks once a tick.
func (r *resident) spaceComesBack() {
	run, s := r.seat.run, &r.garbage
	now := run.world.Now()
	if now < s.lookedAt+run.ticks(1) || run.setup.Node.Limits.ValueFileBytes == 0 || run.byHand {
		return
	}
	r.noteDisturbances()
	if s.lookedAt = now; now < s.calmAt {
		return
	}
	if s.dueAt == 0 {
		files := r.seat.valueFiles()
		if len(files) < 2 {
			return
		}
		disk, _ := r.seat.host.Disk("snap").Peek()
		s.dueAt = now + run.ticks(collectTicks+readTicks*max(0, len(listSnapshots(disk))-1))
		s.newest, s.needed, s.stored = files[len(files)-1].Number, r.needed(), 0
	}
	if s.stored = max(s.stored, r.stored()); now < s.dueAt {
		return
	}
	s.dueAt = 0
	run.counts.SpaceLooks++
	if bytes, _ := r.bytesBefore(s.newest); bytes > run.spaceBound(s.needed, s.stored) {
		run.fail(&Failure{Promise: spacePromise, Story: fmt.Sprintf(
			"the files of %s before %s take %d bytes. For %d ticks no more than %d were needed there, and %d stored",
			r.seat.name, values.Name(s.newest), bytes, collectTicks, s.needed, s.stored)})
	}
}

func (r *Run) spaceBound(needed, stored int64) int64 {
	return 2*needed + stored + 2*int64(cmp.Or(r.setup.Node.Limits.ValueFileBytes, values.DefaultFileBytes))
}

// valueFiles are those on the seat's disk, oldest first.
func (s *seat) valueFiles() (all []values.File) {
	disk, _ := s.host.Disk("snap").Peek()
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

// bytesBefore is what the files before a number take: those that the past keeps, and all others.
func (r *resident) bytesBefore(number uint32) (bytes, past int64) {
	disk, _ := r.seat.host.Disk("snap").Peek()
	newest, ofPast := r.member.Status().SnapshotIndex, map[uint32]bool{}
	for _, one := range listSnapshots(disk) {
		if r.seat.run.setup.Node.RetainLog != (node.Retained{}) && one.Index < newest {
			for _, file := range r.namedBy(disk, one) {
				ofPast[file] = true
			}
		}
	}
	v := r.member.AcquireView()
	defer v.Release()
	for _, f := range r.seat.valueFiles() {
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
func (r *resident) needed() (bytes int64) {
	v := r.member.AcquireView()
	defer v.Release()
	for _, p := range r.seat.pieces(v) {
		bytes += int64(p.Bytes)
	}
	return bytes
}

func (r *resident) stored() int64 {
	v := r.member.AcquireView()
	defer v.Release()
	bytes, _ := v.Sizes()
	return bytes
}

// rests holds all members to the bound when nobody writes any more. In half of the runs that have
// files, a last compaction comes before, perhaps of a store that was emptied, perhaps with a crash.
func (r *Run) rests() {
	chance := r.world.Stream("rest")
	if r.failure == nil && r.setup.Node.Limits.ValueFileBytes > 0 && chance.Permille(500) {
		r.compactsAll(chance.Permille(600))
		if s := r.present()[chance.Intn(len(r.present()))]; chance.Permille(300) {
			s.crash(chance.Permille(500))
			s.bootSoon()
		}
		r.restsCramped()
	}
	for until := r.world.Now() + collectWithin; r.failure == nil; r.advance(r.world.Now()+time.Second, nil) {
		wrong := ""
		for _, s := range r.present() {
			wrong = cmp.Or(wrong, s.takesTooMuch())
		}
		if wrong == "" {
			return
		}
		if r.world.Now() >= until {
			r.fail(&Failure{Promise: spacePromise, Story: fmt.Sprintf("after %v of rest, %s", collectWithin, wrong)})
		}
	}
}

// restsCramped leaves the members little room beside their snapshots for a while, in half of the
// runs. They have garbage to collect just now.
func (r *Run) restsCramped() {
	chance := r.world.Stream("cramped rest")
	if r.failure != nil || !chance.Permille(500) {
		return
	}
	for _, s := range r.present() {
		if s.now != nil {
			spare := chance.Between(0, 2*s.now.stored()+1)
			r.story.say("the disk with the values of %s has %d bytes left", s.name, spare)
			s.diskFault = true
			s.host.Disk("snap").Fill(spare)
		}
	}
	r.advance(r.world.Now()+r.ticks(2*collectTicks), nil)
	r.repairDisks()
}

// compactsAll has a client compact all history, after it has deleted all keys if it is to.
func (r *Run) compactsAll(deletes bool) {
	c := r.addClient()
	c.at = r.servesNow(r.present()[0])
	ask := func(m proto.Message, group string) { // where one fails, there is less garbage
		over := false
		c.done = func(bool) { over = true }
		c.send(m, group)
		r.advance(r.world.Now()+serveWithin, func() bool { return over })
	}
	if deletes {
		for _, step := range workload.Clearance(&r.setup.Mix) {
			ask(step.Message, step.Group)
		}
	}
	ask(&pb.PutRequest{Key: []byte(auditKey), Value: []byte("the last one")}, "a")
	ask(&pb.CompactionRequest{Revision: c.seen}, "")
	r.advance(r.world.Now()+agreeWithin, r.agreed)
}

// takesTooMuch says how a member at rest is beyond the bound; empty: it is not.
func (s *seat) takesTooMuch() string {
	r := s.now
	if r == nil {
		return s.name + " is down"
	}
	bytes, past := r.bytesBefore(math.MaxUint32)
	stored := r.stored()
	if needed := min(r.needed(), stored); bytes > s.run.spaceBound(needed, stored) {
		return fmt.Sprintf("the files of %s take %d bytes. %d are needed there, and %d stored", s.name, bytes, needed, stored)
	}
	if most := s.run.setup.Node.RetainLog.Bytes; most > 0 && past > most {
		return fmt.Sprintf("the past of %s keeps %d bytes of files, and may take %d", s.name, past, most)
	}
	return ""
}
