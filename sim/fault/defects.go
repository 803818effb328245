package fault

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// MendDisks has the seat's disks give back what was written wherever fn says so, as after a copy to
// good ones.
func MendDisks(s *cluster.Seat, fn func(world.Defect) bool) {
	for _, name := range cluster.DiskNames {
		d := s.Host.Disk(name)
		for _, f := range d.Defects() {
			DisksOf(s).repaired[f.File] = DisksOf(s).repaired[f.File] || fn(f)
		}
		d.Mend(fn)
		d.Direct()
	}
}

// AnyDefect has MendDisks mend all.
func AnyDefect(world.Defect) bool { return true }

// wasDefective says whether a file had defects that the run has mended, once, or that have gone with it: a member may have read it just before, and say so later.
func wasDefective(s *cluster.Seat, file string) bool {
	was := DisksOf(s).repaired[file]
	delete(DisksOf(s).repaired, file)
	return was || slices.ContainsFunc(cluster.DiskNames, func(name string) bool { return s.Host.Disk(name).Wreck(file) })
}

// place is a byte of a file.
type place struct {
	disk *world.Disk
	file string
	off  int64
}

// pickPlace picks a byte that means something: in a record of the log, more often of its older half, in a snapshot, or in what lies beside that. ok is false where
// there is none.
func pickPlace(s *cluster.Seat, chance *prng.Source) (p place, ok bool) {
	beside, old, at := chance.Permille(250), chance.Permille(700), prng.New(chance.Uint64(), "place")
	if beside {
		p.disk = s.Host.Disk("snap")
		names, err := p.disk.List()
		if err != nil || len(names) == 0 {
			return p, false
		}
		p.file = names[at.Intn(len(names))]
		f, err := p.disk.Open(p.file)
		if err != nil {
			return p, false
		}
		size, err := f.Size()
		p.off = at.Between(0, size-1)
		return p, err == nil && size > 0 && mayDamage(s, p.file)
	}
	p.disk = s.Host.Disk("wal")
	var records []wal.Record
	_ = wal.Dump(p.disk, func(r wal.Record) error { // after an error, the records before it will do
		records = append(records, r)
		return nil
	})
	if old {
		records = records[:(len(records)+1)/2]
	}
	if len(records) == 0 {
		return p, false
	}
	r := records[at.Intn(len(records))]
	p.file, p.off = r.File, r.Offset+at.Between(0, r.Bytes-1)
	return p, true
}

// afflicted picks members whose disks get defects now: one, or all that live. Nothing else is wrong with them.
func (f *strike) afflicted() (seats []*cluster.Seat) {
	all, one := f.yes("all", 150), f.victim("who")
	for _, s := range f.run.Seats {
		if (all || s == one) && s.Process != nil && DisksOf(s).Harm == nil && s.PutBack == nil {
			seats = append(seats, s)
		}
	}
	return seats
}

// noteOwed notes what the log holds for certain, just before the member's life ends.
func noteOwed(s *cluster.Seat) {
	DisksOf(s).owed = nil
	if check.Defective(s) {
		DisksOf(s).owed = LogSummary(s, s.Host.Disk("wal").Durable())
	}
}

// forgive takes away the defects that no member promises to notice: those of the log that lie beyond what the reach tells of it (see package wal, "What is not
// noticed").
func forgive(s *cluster.Seat) {
	if !check.Defective(s) {
		return
	}
	reach, err := wal.ReadReach(s.Host.Disk("snap"))
	if err != nil {
		return // then it does not start
	}
	s.Host.Disk("wal").Mend(func(d world.Defect) bool {
		if reach == nil {
			return true
		}
		last := fmt.Sprintf("wal-%016x%s", reach.Seq, path.Ext(d.File))
		return d.File > last || d.File == last && d.Off >= reach.Offset
	})
}

// bootDefective starts a member whose disks have defects, and holds it to its promise. One that refuses gets disks without defects.
func bootDefective(s *cluster.Seat, open func() error) (refused bool) {
	if !check.Defective(s) {
		return false
	}
	owed := DisksOf(s).owed
	if owed == nil {
		owed = LogSummary(s, s.Host.Disk("wal").Durable())
	}
	err := openDamaged(s, open, &Harm{Owed: owed})
	if err == nil {
		return false
	}
	s.Cluster.Counts.DefectsRefused++
	s.Cluster.Story.Say("%s refuses to start from defective disks (%v), and gets others with the same data", s.Name, err)
	if !s.Cluster.ByHand {
		MendDisks(s, AnyDefect)
	}
	return true
}

// refusesDamage says whether an error names damaged data as the reason.
func refusesDamage(err error) bool {
	for _, reason := range []error{wal.ErrCorrupt, wal.ErrIdentity, node.ErrLogMissing, world.ErrUnreadable} {
		if errors.Is(err, reason) {
			return true
		}
	}
	return false
}

// While trouble lasts, a member that finds its disk damaged may have no time to mend it. So the promise that damage at rest is found, and mended, within a bound is held when all else is
// well: bits flip, sectors go bad and writes get lost on the disks of a minority, in runs whose members read their disks all the time.

// damageIsReal holds a member that has found damage to its word.
func damageIsReal(p *cluster.Process, file string, offset int64, mended bool) {
	s := p.Seat
	if mended || s.MayBeDamaged || check.Defective(s) || wasDefective(s, file) ||
		wasDefective(s, strings.Replace(file, ".log", ".seg", 1)) || // renamed since it was read
		s.ValuesDamaged && check.IsValueFile(file) {
		return
	}
	s.Cluster.Failf("damage is real",
		"%s takes %s for damaged at %d, and its disk gives back all that was written", s.Name, file, offset)
}

var unreadSnapshot = cluster.Excuse{
	Why: "its disk has defects, and it can't read back a snapshot that it has just received",
	Applies: func(s *cluster.Seat, err error, starting bool) bool {
		if starting || !check.Defective(s) || !refusesDamage(err) ||
			!strings.HasPrefix(err.Error(), "receive a snapshot: ") {
			return false
		}
		s.Cluster.Counts.Failed++
		return true
	},
}
