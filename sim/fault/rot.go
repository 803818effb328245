package fault

import (
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// rots flip bits in what members have on their disks, while they run. At times a follower is cut off, and old entries rot on all others: it will want these.
func rots(r *Injector, f *strike) bool {
	if f.yes("history", 500) && len(r.Seats) > 1 {
		rotHistory(r, f)
		return true
	}
	struck := false
	for _, s := range f.afflicted() {
		for range 1 + f.below("bits."+s.Name, 3) {
			bit := byte(1) << f.rest().Intn(8)
			if p, ok := pickPlace(s, f.rest()); ok && p.disk.Rot(p.file, p.off, bit) {
				r.Story.Highlight("bit flip on %s's disk, at byte %d of %s", s.Name, p.off, p.file)
				r.Counts.Rotten++
				struck = true
			}
		}
	}
	return struck
}

// rotHistory cuts a follower off, and flips a bit in many of the entries that the others have in their logs by the time that it is back.
func rotHistory(r *Injector, f *strike) {
	away, d, often := f.anybody("away"), f.duration(), 50+f.below("often", 500)
	r.Story.Highlight("%s is isolated for %v, while bits flip in the others' WALs", away.Name, d)
	away.Isolate(true)
	r.After(d, func() {
		for _, s := range r.Seats {
			if s == away || s.Process == nil || DisksOf(s).Harm != nil || s.PutBack != nil || r.Healed {
				continue
			}
			RotEntries(s, f.rest(), often)
		}
		away.Isolate(false)
	})
}

// RotEntries flips a bit in some of the entries in a member's log: often of 1,000.
func RotEntries(s *cluster.Seat, chance *prng.Source, often int) {
	log := s.Host.Disk("wal")
	var old []wal.Record
	_ = wal.Dump(log, func(e wal.Record) error { // after an error, the records before it will do
		if e.Kind == "entry" {
			old = append(old, e)
		}
		return nil
	})
	for _, e := range old {
		if chance.Permille(often) && log.Rot(e.File, e.Offset+e.Bytes/2, 1) {
			s.Cluster.Counts.Rotten++
		}
	}
}

// mendAllDisks has all disks give back what was written, but for values: these the members have to get
// from each other.
func mendAllDisks(r *Injector) {
	for _, s := range r.Seats {
		MendDisks(s, func(d world.Defect) bool { return !check.IsValueFile(d.File) })
	}
}

// unreadables make sectors of members' disks fail to be read, while they run.
func unreadables(r *Injector, f *strike) bool {
	struck := false
	for _, s := range f.afflicted() {
		if p, ok := pickPlace(s, f.rest()); ok && p.disk.Spoil(p.file, p.off) {
			r.Story.Highlight("bad sector on %s's disk, at byte %d of %s", s.Name, p.off, p.file)
			r.Counts.Unreadable++
			struck = true
		}
	}
	return struck
}
