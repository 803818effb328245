package fault

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// These faults damage the disks of a running member. It meets the damage when it reads: for a
// follower, for a client, in a scrub, or at its next start.

// damageVictim draws a running member that the cluster can afford to lose, and records it as
// corrupt. If there is none, it weakens the fault to a crash, and returns nil.
func (f *strike) damageVictim() *cluster.Seat {
	drawn := f.victim("who")
	if drawn == nil {
		return nil
	}
	for _, s := range append([]*cluster.Seat{drawn}, f.run.Seats...) {
		eligible := (s == drawn || damage.Corrupt(s)) && s.Process != nil && !damage.Wiped(s)
		if eligible && f.run.ledger.MayDamage(s) {
			damage.RecordCorruption(s)
			return s
		}
	}
	crash(drawn, false, "")
	return nil
}

// rots flip bits on a member's disks. At times they hit old entries that an isolated member needs.
func rots(r *Injector, f *strike) bool {
	history, s := f.yes("history", 500), f.damageVictim()
	switch {
	case s == nil:
	case history:
		d, often := f.duration(), 50+f.below("often", 500)
		r.isolate(f.anybody("away"), d)
		r.Effects.After(d, func() {
			if s.Process != nil && damage.Corrupt(s) {
				r.Story.Highlight("bits flip in %d%% of %s's WAL entries", often/10, s.Name)
				RotEntries(s, f.rest(), often)
			}
		})
	default:
		for range 1 + f.below("bits."+s.Name, 3) {
			p, ok := pickPlace(s, f.rest())
			if ok && p.disk.Rot(p.file, p.off, 1<<f.rest().Intn(8)) {
				r.Story.Highlight("bit flip on %s's disk, at byte %d of %s", s.Name, p.off, p.file)
				r.Counts.Rotten++
			}
		}
	}
	return true
}

// unreadables make reads of a sector fail.
func unreadables(r *Injector, f *strike) bool {
	if s := f.damageVictim(); s != nil {
		if p, ok := pickPlace(s, f.rest()); ok && p.disk.Spoil(p.file, p.off) {
			r.Story.Highlight("bad sector on %s's disk, at byte %d of %s", s.Name, p.off, p.file)
			r.Counts.Unreadable++
		}
	}
	return true
}

// misdirections have a write of a member go nowhere, or elsewhere in the same file, though the disk says that it is done.
func misdirections(r *Injector, f *strike) bool {
	disk, file := "wal", "wal-"
	if f.yes("snap", 400) {
		disk, file = "snap", []string{"snap-", "reach"}[f.oneOf("file", 3, 1)]
	}
	if disk == "snap" && f.yes("values", 500) {
		file = check.ValuePrefix
	}
	elsewhere := f.between("elsewhere", 0, 1<<30)
	if f.yes("nowhere", 500) {
		elsewhere = world.Nowhere
	}
	if s := f.damageVictim(); s != nil {
		s.ValuesDamaged = s.ValuesDamaged || check.IsValueFile(file)
		r.Story.Highlight("%s's next write to %s* will be lost or misdirected", s.Name, file)
		s.Host.Disk(disk).Misdirect(file, elsewhere)
	}
	return true
}

// RotEntries flips a bit in some of the entries in a member's log: often of 1,000.
func RotEntries(s *cluster.Seat, chance *prng.Source, often int) {
	damage.RecordCorruption(s)
	log := s.Host.Disk("wal")
	for _, e := range walRecords(log) {
		if e.Kind == "entry" && chance.Permille(often) && log.Rot(e.File, e.Offset+e.Bytes/2, 1) {
			s.Cluster.Counts.Rotten++
		}
	}
}

// HurtValue damages a place at which the member has a value.
func HurtValue(s *cluster.Seat, chance *prng.Source) {
	v := s.Process.Member.AcquireView()
	defer v.Release()
	spoil, bit := chance.Permille(400), byte(1)<<chance.Intn(8)
	all := check.Pieces(s, v)
	if len(all) == 0 {
		return
	}
	p := all[chance.Intn(len(all))]
	file, off := values.Name(p.File), p.Offset+chance.Between(0, int64(p.Bytes)-1)
	s.Cluster.Story.Say("a value is damaged on a disk of %s, in %s at %d (unreadable: %v)", s.Name, file, off, spoil)
	s.ValuesDamaged = true
	damage.RecordCorruption(s)
	if spoil {
		s.Host.Disk("snap").Spoil(file, off)
	} else {
		s.Host.Disk("snap").Rot(file, off, bit)
	}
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
		return pickSnapshotPlace(s, at)
	}
	p.disk = s.Host.Disk("wal")
	records := walRecords(p.disk)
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

// pickSnapshotPlace picks a byte of any file in the snapshot directory, which the caller damages.
func pickSnapshotPlace(s *cluster.Seat, chance *prng.Source) (p place, ok bool) {
	p.disk = s.Host.Disk("snap")
	files, _ := p.disk.Peek()
	names, _ := files.List() // never fails, nor do Open and Size
	if len(names) == 0 {
		return p, false
	}
	p.file = names[chance.Intn(len(names))]
	f, _ := files.Open(p.file)
	size, _ := f.Size()
	p.off = chance.Between(0, size-1)
	s.ValuesDamaged = s.ValuesDamaged || check.IsValueFile(p.file)
	return p, size > 0
}

// walRecords returns the records of a WAL, up to the first damage.
func walRecords(log port.Disk) (records []wal.Record) {
	_ = wal.Dump(log, func(r wal.Record) error {
		records = append(records, r)
		return nil
	})
	return records
}
