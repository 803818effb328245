package scenario

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// Scrub damages the disks of a minority, and waits until nothing there is damaged any more.
func Scrub(r *Run) {
	chance := r.World.Stream("scrubs")
	if !r.begin(r.Setup.Node.ScrubInterval > 0) || !settles(r) {
		return
	}
	present := shuffled(r.Present(), chance)
	hurt := present[:max(1, (len(present)-1)/2)]
	r.sleep(fault.RestAfter(r.Cluster)) // what the members have to say of their rest is written
	r.Story.Highlight("a minority's disks are corrupted: the scrubber must repair them")
	r.Counts.Scrubs++
	written, values := true, r.World.Stream("scrubs of values")
	for _, s := range hurt {
		s.Host.Disk("wal").Tight(false) // a new segment needs room
		written = hurtAtRest(s, chance) && written
		if len(present) > 1 && values.Permille(600) {
			fault.HurtValue(s, values)
		}
	}
	if !written { // a write is to get lost, so there must be one
		r.Clients.Quiet = false
		audit(r, r.Clients.PickMember(chance), func() { r.Clients.Quiet = true })
	}
	most := scrubWithin(r, hurt)
	damaged := func(s *cluster.Seat) bool {
		return unmended(s) || s.Host.Disk("wal").Misdirects("wal-")
	}
	r.await("a write beside damaged disks", func() bool { return r.Clients.Quiet })
	r.Advance(r.World.Now()+most, func() bool { return !slices.ContainsFunc(hurt, damaged) })
	if i := slices.IndexFunc(hurt, damaged); i >= 0 {
		s := hurt[i]
		r.Failf("damage at rest is found and mended", "after %v, %s still has damage: WAL %v, others %v",
			most, s.Name, s.Host.Disk("wal").Defects(), s.Host.Disk("snap").Defects())
	}
}

// unmended says whether a disk of the seat has damage that matters. Files of values are not written
// anew: what was damaged there is to have another place.
func unmended(s *cluster.Seat) bool {
	var ofValues []world.Defect
	for _, name := range cluster.DiskNames {
		for _, d := range s.Host.Disk(name).Defects() {
			if name == "wal" && lostSettleMark(s.Host.Disk(name), d) {
				continue
			}
			if !check.IsValueFile(d.File) {
				return true
			}
			ofValues = append(ofValues, d)
		}
	}
	if len(ofValues) == 0 {
		return false
	}
	need := cluster.Local[inNeed](s)
	if now := s.Cluster.World.Now(); now >= need.looked+time.Second { // it takes long to find out
		need.looked, need.is = now, check.Needs(s, ofValues)
	}
	return need.is
}

// lostSettleMark says whether a defect is just the mark of a member at rest, after the last batch
// of a full segment. That mark is never synced, so the log is the same as after a loss of power.
func lostSettleMark(log *world.Disk, d world.Defect) bool {
	const markBytes = 24
	if d.Size != markBytes {
		return false
	}
	end, full := int64(0), false
	err := wal.Dump(log, func(r wal.Record) error {
		if full = r.File > d.File; r.File == d.File {
			end = r.Offset + r.Bytes
		}
		return nil
	})
	return err == nil && full && end == d.Off
}

// hurtAtRest damages a member's log or its snapshot in one place. It returns false where the damage is that the next write of the log gets lost.
func hurtAtRest(s *cluster.Seat, chance *prng.Source) (done bool) {
	log, snap := s.Host.Disk("wal"), s.Host.Disk("snap")
	bit, spoil, where := byte(1)<<chance.Intn(8), chance.Permille(400), chance.Intn(4)
	disk, file, off := log, "", int64(0)
	names, _ := snap.List() // never fails
	for _, name := range names {
		if f, err := snap.Open(name); where == 0 && err == nil && strings.HasPrefix(name, "snap-") && strings.HasSuffix(name, ".snap") {
			size, _ := f.Size() // never fails
			disk, file, off = snap, name, chance.Between(0, size-1)
		}
	}
	if where == 1 {
		elsewhere := chance.Between(0, 1<<30)
		if chance.Permille(500) {
			elsewhere = world.Nowhere
		}
		s.Cluster.Story.Say("the next write of %s to its log will miss its place", s.Name)
		log.Misdirect("wal-", elsewhere)
		return false
	}
	if file == "" {
		var records []wal.Record
		_ = wal.Dump(log, func(e wal.Record) error { // after an error, the records before it will do
			if e.Kind != "settled" { // that one may be lost
				records = append(records, e)
			}
			return nil
		})
		if len(records) == 0 {
			return true
		}
		r := records[chance.Intn(len(records))]
		file, off = r.File, r.Offset+chance.Between(0, r.Bytes-1)
	}
	s.Cluster.Story.Say("%s at %d is damaged on a disk of %s (unreadable: %v)", file, off, s.Name, spoil)
	if spoil {
		disk.Spoil(file, off)
	} else {
		disk.Rot(file, off, bit)
	}
	return true
}

// scrubWithin is the time in which these members must have read all that is on their disks, once more than one pass, and have mended what was damaged there.
func scrubWithin(r *Run, seats []*cluster.Seat) (most time.Duration) {
	n := &r.Setup.Node
	bytes := cmp.Or(int64(n.Limits.ScrubBytes), 256<<10)
	step := 2*n.TickInterval + cmp.Or(n.Limits.ScrubPause, 100*time.Millisecond) + 20*r.Setup.DiskMost
	for _, s := range seats {
		steps := 10 + (s.Host.Disk("wal").Used()+s.Host.Disk("snap").Used())/bytes
		most = max(most, 2*n.ScrubInterval+2*time.Duration(steps)*step)
	}
	return most + 20*time.Second
}

// inNeed says whether a member needs a value that is damaged on its disk, and when that was found out.
type inNeed struct {
	is     bool
	looked time.Duration
}
