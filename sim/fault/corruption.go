package fault

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// These faults damage the disks of a running member. The member finds the damage when it reads: for
// a follower, for a client, in a scrub, or at its next start.

// pickDamageTarget chooses a running member, and records it as corrupt. If the draw spares that
// member, it takes one that is corrupt already. If it spares all, it injects a crash instead, and
// returns nil.
func (i *injection) pickDamageTarget() *cluster.Replica {
	drawn := i.runningMember("who")
	if drawn == nil {
		return nil
	}
	ledger := i.injector.ledger
	for _, s := range append([]*cluster.Replica{drawn}, i.injector.Replicas...) {
		eligible := (s == drawn || damage.Corrupt(s)) && s.Process != nil && !damage.Wiped(s)
		if eligible && ledger.Draw(ledger.IfDamaged(s)) {
			damage.RecordCorruption(s)
			return s
		}
	}
	crash(drawn, false, "")
	return nil
}

// injectBitRot flips bits on a member's disks, sometimes in old entries that an isolated member
// needs.
func injectBitRot(in *Injector, f *injection) bool {
	inOldEntries, s := f.boolean("history", 500), f.pickDamageTarget()
	switch {
	case s == nil:
	case inOldEntries:
		d, permille := f.duration(), 50+f.intn("often", 500)
		in.isolate(f.anyMember("away"), d)
		in.Effects.After(d, func() {
			if s.Process != nil && damage.Corrupt(s) {
				in.Story.Highlight("bits flip in %d%% of %s's WAL entries", permille/10, s.Name)
				CorruptEntries(s, f.unnamedRNG(), permille)
			}
		})
	default:
		for range 1 + f.intn("bits."+s.Name, 3) {
			p, ok := pickOffset(s, f.unnamedRNG())
			if ok && p.disk.FlipBits(p.file, p.off, 1<<f.unnamedRNG().Intn(8)) {
				in.Story.Highlight("bit flip on %s's disk, at byte %d of %s", s.Name, p.off, p.file)
				in.Counts.BitFlips++
			}
		}
	}
	return true
}

// injectBadSector makes reads of a sector fail.
func injectBadSector(in *Injector, f *injection) bool {
	if s := f.pickDamageTarget(); s != nil {
		if p, ok := pickOffset(s, f.unnamedRNG()); ok && p.disk.MakeUnreadable(p.file, p.off) {
			in.Story.Highlight("bad sector on %s's disk, at byte %d of %s", s.Name, p.off, p.file)
			in.Counts.Unreadable++
		}
	}
	return true
}

// injectMisdirectedWrite makes a write succeed, but be lost or land elsewhere in its file.
func injectMisdirectedWrite(in *Injector, f *injection) bool {
	disk, file := "wal", "wal-"
	if f.boolean("snap", 400) {
		disk, file = "snap", []string{"snap-", "reach"}[f.weighted("file", 3, 1)]
	}
	if disk == "snap" && f.boolean("values", 500) {
		file = check.ValuePrefix
	}
	target := f.between("elsewhere", 0, 1<<30)
	if f.boolean("nowhere", 500) {
		target = world.Nowhere
	}
	if s := f.pickDamageTarget(); s != nil {
		s.ValuesDamaged = s.ValuesDamaged || check.IsValueFile(file)
		in.Story.Highlight("%s's next write to %s* will be lost or misdirected", s.Name, file)
		s.Host.Disk(disk).Misdirect(file, target)
	}
	return true
}

// CorruptEntries flips a bit in each entry of a member's WAL, with a probability of permille/1000.
func CorruptEntries(s *cluster.Replica, rng *prng.Source, permille int) {
	damage.RecordCorruption(s)
	log := s.Host.Disk("wal")
	for _, e := range walRecords(log) {
		if e.Kind == "entry" && rng.Permille(permille) &&
			log.FlipBits(e.File, e.Offset+e.Bytes/2, 1) {
			s.Cluster.Counts.BitFlips++
		}
	}
}

// DamageValue corrupts one value in a running member's value files, or makes it unreadable.
func DamageValue(s *cluster.Replica, rng *prng.Source) {
	v := s.Process.Member.AcquireView()
	defer v.Release()
	unreadable, bit := rng.Permille(400), byte(1)<<rng.Intn(8)
	pieces := check.Extents(s, v)
	if len(pieces) == 0 {
		return
	}
	p := pieces[rng.Intn(len(pieces))]
	file, off := values.Name(p.File), p.Offset+rng.Between(0, int64(p.Bytes)-1)
	s.Cluster.Story.Say("a value is damaged on a disk of %s, in %s at %d (unreadable: %v)", s.Name, file, off, unreadable)
	s.ValuesDamaged = true
	damage.RecordCorruption(s)
	if unreadable {
		s.Host.Disk("snap").MakeUnreadable(file, off)
	} else {
		s.Host.Disk("snap").FlipBits(file, off, bit)
	}
}

// diskOffset identifies a byte of a file.
type diskOffset struct {
	disk *world.Disk
	file string
	off  int64
}

// pickOffset picks a byte of a WAL record, mostly in the older half, or of a file in the snapshot
// directory. ok is false if there is none.
func pickOffset(s *cluster.Replica, rng *prng.Source) (p diskOffset, ok bool) {
	inSnapshotDir, olderHalf, offsetRNG := rng.Permille(250), rng.Permille(700), prng.New(rng.Uint64(), "place")
	if inSnapshotDir {
		return pickSnapshotOffset(s, offsetRNG)
	}
	p.disk = s.Host.Disk("wal")
	records := walRecords(p.disk)
	if olderHalf {
		records = records[:(len(records)+1)/2]
	}
	if len(records) == 0 {
		return p, false
	}
	record := records[offsetRNG.Intn(len(records))]
	p.file, p.off = record.File, record.Offset+offsetRNG.Between(0, record.Bytes-1)
	return p, true
}

// pickSnapshotOffset picks a byte of any file in the snapshot directory, which the caller damages.
func pickSnapshotOffset(s *cluster.Replica, rng *prng.Source) (p diskOffset, ok bool) {
	p.disk = s.Host.Disk("snap")
	files, _ := p.disk.Peek()
	names, _ := files.List() // never fails, nor do Open and Size
	if len(names) == 0 {
		return p, false
	}
	p.file = names[rng.Intn(len(names))]
	f, _ := files.Open(p.file)
	size, _ := f.Size()
	p.off = rng.Between(0, size-1)
	s.ValuesDamaged = s.ValuesDamaged || check.IsValueFile(p.file)
	return p, size > 0
}

// walRecords returns the records of a WAL, up to the first damage.
func walRecords(log port.Disk) (records []wal.Record) {
	_ = wal.Dump(log, func(record wal.Record) error {
		records = append(records, record)
		return nil
	})
	return records
}
