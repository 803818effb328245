package fault

import (
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// logState is what a log says of itself: whose it is, and its last batch.
type logState struct {
	id    wal.Identity
	batch uint64
}

// LogSummary reads a log; nil where there is none that can be read.
func LogSummary(s *cluster.Seat, d port.Disk) *logState {
	sum, err := wal.Verify(d)
	if err != nil {
		return nil
	}
	return &logState{sum.Identity, sum.Batch}
}

// inflict damages the seat's disks as planned, just before its member starts. It says whether there was something to damage.
func inflict(s *cluster.Seat, h *Harm) bool {
	log, beside, chance := s.Host.Disk("wal"), s.Host.Disk("snap"), h.Chance
	older := DisksOf(s).older
	DisksOf(s).older = log.Image()
	switch h.Kind {
	case LogGone:
		return log.Clear()
	case LogOlder:
		if older == nil || older.Empty() {
			return log.Clear()
		}
		log.Restore(older)
		return true
	case logOthers:
		other := s.Cluster.Seats[chance.Intn(len(s.Cluster.Seats))].Host.Disk("wal").Image()
		if other.Empty() {
			return log.Clear()
		}
		log.Restore(other)
		return true
	case BesideGone:
		return beside.Clear()
	case FlipBeside:
		names, err := beside.List()
		if err != nil || len(names) == 0 {
			return false
		}
		name := names[chance.Intn(len(names))]
		f, err := beside.Open(name)
		if err != nil {
			return false
		}
		size, err := f.Size()
		if err != nil || size == 0 || !mayDamage(s, name) {
			return false
		}
		if at := chance.Between(0, size-1); check.IsValueFile(name) {
			return beside.Rot(name, at, 1<<chance.Intn(8)) // so that the run knows what is owed
		} else {
			return flipBit(beside, name, at, chance)
		}
	}
	return h.DamageLog(log)
}

// DamageFatally damages the disks of a stopped member for as long as the caller wants. It changes
// nothing, and reports false, if a start would not be refused for the damage that it has drawn.
func DamageFatally(s *cluster.Seat, chance *prng.Source) (undo func(), damaged bool) {
	kinds := []HarmKind{FlipAny, CutShort, Zeroed, Garbled, LogGone, BesideGone}
	h := &Harm{Kind: kinds[chance.Intn(len(kinds))], Chance: chance}
	restore := s.Host.Save()
	inflict(s, h)
	disks := node.Ports{WALDisk: s.Host.Disk("wal"), SnapshotDisk: s.Host.Disk("snap")}
	held, err := offline.Read(s.Config(), disks, false)
	if err == nil {
		held.Close()
	}
	if !boot.Repairable(s.Host.Tree(), err) {
		restore()
		return func() {}, false
	}
	s.Cluster.Story.Highlight("%s is stopped, and %s", s.Name, harmTexts[h.Kind])
	s.FatallyDamaged = true
	return func() {
		s.FatallyDamaged = false
		restore()
	}, true
}

// DamageLog damages a place in the log that holds a record.
func (h *Harm) DamageLog(log *world.Disk) bool {
	var records, last []wal.Record
	_ = wal.Dump(log, func(r wal.Record) error { // after an error, the records before it will do
		records = append(records, r)
		if h.Owed != nil && r.Batch == h.Owed.batch && r.Kind != "header" {
			last = append(last, r)
		}
		return nil
	})
	if len(records) == 0 {
		return false
	}
	if h.Kind == FlipLast && len(last) > 0 || h.Chance.Permille(300) && len(last) > 0 {
		records = last
	}
	r := records[h.Chance.Intn(len(records))]
	at := r.Offset + h.Chance.Between(0, r.Bytes-1)
	switch h.Kind {
	case CutShort:
		return log.Truncate(r.File, at)
	case Zeroed:
		return log.Overwrite(r.File, at, make([]byte, 1<<20))
	case Garbled:
		garbage := make([]byte, h.Chance.Between(1, 4<<10))
		if h.Chance.Permille(500) {
			garbage = make([]byte, 1<<20)
		}
		for i := range garbage {
			garbage[i] = byte(h.Chance.Intn(256))
		}
		return log.Overwrite(r.File, at, garbage)
	}
	return flipBit(log, r.File, at, h.Chance)
}

func flipBit(d *world.Disk, name string, at int64, chance *prng.Source) bool {
	return d.Corrupt(name, at, 1<<chance.Intn(8))
}

// bootHarmed inflicts the harm that is planned for a seat, starts its member, and holds it to its promise: the member refuses to start and leaves
// everything as it is, or it starts and has lost nothing. A member that refuses gets its disks back as they were.
func bootHarmed(s *cluster.Seat, open func() error) (refused bool) {
	h := DisksOf(s).Harm
	if h == nil {
		return false
	}
	DisksOf(s).Harm = nil
	var whole []*world.Image
	for _, name := range cluster.DiskNames {
		whole = append(whole, s.Host.Disk(name).Image())
	}
	if !inflict(s, h) {
		return false // there was nothing to damage: it starts as always
	}
	s.Cluster.Story.Say("%s finds its disks damaged (%d)", s.Name, h.Kind)
	err := openDamaged(s, open, h)
	if err == nil {
		return false
	}
	s.Cluster.Counts.Damaged++
	if h.power {
		s.Cluster.Counts.AtRest++
	}
	for i, name := range cluster.DiskNames {
		s.Host.Disk(name).Restore(whole[i])
	}
	s.Cluster.Story.Say("%s refuses (%v), and gets its disks back as they were", s.Name, err)
	return true
}

// openDamaged starts a member whose disks are damaged, and judges what it does. The error is the reason for which it refuses to start.
func openDamaged(s *cluster.Seat, open func() error, h *Harm) error {
	before, kept := digest(s), LogSummary(s, s.Host.Disk("wal"))
	err := open()
	if err == nil {
		s.Cluster.Counts.Stood++
		s.MayBeDamaged = true
		judgeHarm(s, h, kept)
		return nil
	}
	if !refusesDamage(err) && !excused(s, err) && !tooOld(s, err) {
		s.Cluster.Failf("damage is named", "%s refuses damaged disks for another reason: %v", s.Name, err)
	}
	if !excused(s, err) && digest(s) != before {
		s.Cluster.Failf("a refusal changes nothing", "%s refuses to start (%v), but has changed its disks", s.Name, err)
	}
	return err
}

// judgeHarm judges a member that has started from damaged disks. kept is what the damaged log said of itself.
func judgeHarm(s *cluster.Seat, h *Harm, kept *logState) {
	own := wal.Identity{Cluster: s.Cluster.Setup.Node.ClusterID, Member: uint64(s.Peer.ID)}
	switch {
	case h.Owed == nil:
	case kept == nil || kept.id != own:
		s.Cluster.Failf("no start with an empty or foreign log", "%s had a log of %d batches, and starts without one (damage %d)",
			s.Name, h.Owed.batch, h.Kind)
	case kept.batch < h.Owed.batch:
		s.Cluster.Failf("synced damage is no torn tail", "%s had synced %d batches, and starts with %d (damage %d, at rest %v, power lost %v)",
			s.Name, h.Owed.batch, kept.batch, h.Kind, h.rested, h.power)
	}
}

func digest(s *cluster.Seat) (sum uint64) {
	for _, name := range cluster.DiskNames {
		sum = sum*31 + s.Host.Disk(name).Digest()
	}
	return sum
}

// listenToDamage judges each start from damaged disks.
func listenToDamage(r *Injector) {
	r.On.Crashing.Add(noteOwed)
	r.On.Crashed.Add(forgive)
	r.On.Damaged.Add(damageIsReal)
	r.On.Opening.Add(func(s *cluster.Seat, open func() error) bool {
		opened, why := false, error(nil)
		try := func() error {
			opened, why = true, open()
			return why
		}
		if !bootHarmed(s, try) && (opened || !bootDefective(s, try)) {
			return false
		}
		if s.Host.Crash(false); !boot.Repairable(s.Host.Tree(), why) || !repairs(s, why) {
			s.StartSoon()
		}
		return true
	})
}
