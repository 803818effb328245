package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// HarmKind is a kind of damage to a stopped member's disks. "Log" in a name means the WAL, and
// "Beside" the snapshot directory.
type HarmKind int

const (
	FlipLast   HarmKind = iota // a bit flips in the last batch
	FlipAny                    // a bit flips in any record
	CutShort                   // a segment is truncated
	Zeroed                     // part of a segment is zeroed
	Garbled                    // part of a segment is randomized
	LogGone                    // all segments are deleted
	foreignLog                 // the WAL is another member's
	LogOlder                   // the WAL is an old copy
	FlipBeside                 // a bit flips in the snapshot directory
	BesideGone                 // the snapshot directory is emptied
)

var harmTexts = [...]string{
	FlipLast:   "a bit flips in its last WAL write",
	FlipAny:    "a bit flips in its WAL",
	CutShort:   "its WAL is truncated",
	Zeroed:     "part of its WAL is zeroed",
	Garbled:    "part of its WAL is overwritten",
	LogGone:    "its WAL is deleted",
	foreignLog: "gets another member's WAL",
	LogOlder:   "its WAL reverts to an old copy",
	FlipBeside: "a bit flips in its snapshot directory",
	BesideGone: "its snapshot directory is emptied",
}

// Harm is damage to apply before a member's next start. Chance is its random source.
type Harm struct {
	Kind      HarmKind
	powerLoss bool
	olderWAL  *world.Image // an earlier state of the WAL, or nil
	Owed      *walSummary  // the durable WAL at the crash, which a successful start must recover
	Chance    *prng.Source
}

// injectDamageAtRest crashes a member, and damages its disks before it restarts. Sometimes it waits
// until the member is idle, and cuts its power too.
func injectDamageAtRest(in *Injector, f *injection) bool {
	h := &Harm{Kind: HarmKind(f.weighted("kind", 8, 3, 3, 3, 3, 2, 1, 2, 2, 1)),
		Chance: f.forkRNG("harm")}
	waitForIdle, powerLoss := f.boolean("lull", 600), f.boolean("power", 600)
	wait := RestAfter(in.Cluster) + f.timeBetween("longer", 0, 2*sec)
	s := f.pickDamageTarget()
	if s == nil {
		return true
	}
	h.olderWAL = s.Host.Disk("wal").Image()
	if !waitForIdle {
		wait = 0
	}
	in.clients.QuietUntil = max(in.clients.QuietUntil, in.Now()+int64(wait))
	in.Effects.After(wait-ms, func() {
		if s.Process != nil && !s.Host.Paused() && damage.Corrupt(s) && !check.Defective(s) {
			Damage(s, h, powerLoss)
		}
	})
	return true
}

// Damage restarts a member, and applies h meanwhile. It cuts the power only of an idle member, as
// damage to a recent write would look like a torn write (see package wal).
func Damage(s *cluster.Seat, h *Harm, powerLoss bool) {
	h.powerLoss = powerLoss && min(s.Host.Calm(), s.Host.Disk("wal").SinceSync()) > RestAfter(s.Cluster)
	h.Owed = LogSummary(s, s.Host.Disk("wal").Durable())
	DisksOf(s).Harm = h
	crash(s, h.powerLoss, ", and "+harmTexts[h.Kind])
}

// RestAfter returns the time without writes after which a member must have made its WAL's watermark
// durable: half a second and two ticks on a slow clock, plus three jobs that each wait for the
// disk.
func RestAfter(c *cluster.Cluster) time.Duration {
	return (500*time.Millisecond+2*c.Setup.Node.TickInterval)*11/10 + 3*11*c.Setup.DiskMost
}

// applyHarm damages a member's disks just before it starts. It reports whether there was anything
// to damage.
func applyHarm(s *cluster.Seat, h *Harm) bool {
	walDisk, snapDisk, rng := s.Host.Disk("wal"), s.Host.Disk("snap"), h.Chance
	switch h.Kind {
	case LogGone:
		return walDisk.Clear()
	case LogOlder:
		if h.olderWAL == nil {
			return walDisk.Clear()
		}
		walDisk.Restore(h.olderWAL)
		return true
	case foreignLog:
		other := s.Cluster.Seats[rng.Intn(len(s.Cluster.Seats))].Host.Disk("wal").Image()
		walDisk.Restore(other)
		return true
	case BesideGone:
		return snapDisk.Clear()
	case FlipBeside:
		p, ok := pickSnapshotOffset(s, rng)
		return ok && snapDisk.Rot(p.file, p.off, 1<<rng.Intn(8))
	}
	return h.DamageLog(walDisk)
}

// DamageLog damages a random record of a WAL, and reports whether it did.
func (h *Harm) DamageLog(log *world.Disk) bool {
	records := walRecords(log)
	lastBatch := slices.DeleteFunc(slices.Clone(records), func(record wal.Record) bool {
		return h.Owed == nil || record.Batch != h.Owed.batch || record.Kind == "header"
	})
	if len(records) == 0 {
		return false
	}
	if h.Kind == FlipLast && len(lastBatch) > 0 || h.Chance.Permille(300) && len(lastBatch) > 0 {
		records = lastBatch
	}
	record := records[h.Chance.Intn(len(records))]
	offset := record.Offset + h.Chance.Between(0, record.Bytes-1)
	switch h.Kind {
	case CutShort:
		return log.Truncate(record.File, offset)
	case Zeroed:
		return log.Overwrite(record.File, offset, make([]byte, 1<<20))
	case Garbled:
		garbage := make([]byte, h.Chance.Between(1, 4<<10))
		if h.Chance.Permille(500) {
			garbage = make([]byte, 1<<20)
		}
		for i := range garbage {
			garbage[i] = byte(h.Chance.Intn(256))
		}
		return log.Overwrite(record.File, offset, garbage)
	}
	return log.Corrupt(record.File, offset, 1<<h.Chance.Intn(8))
}

// DamageFatally damages the disks of a stopped member so that it cannot start. If the first damage
// hits nothing that a start needs, the WAL is deleted too. Seeds never call undo.
func DamageFatally(s *cluster.Seat, rng *prng.Source) (undo func(), damaged bool) {
	kinds := []HarmKind{FlipAny, CutShort, Zeroed, Garbled, LogGone}
	h := &Harm{Kind: kinds[rng.Intn(len(kinds))], Chance: rng}
	restore := s.Host.Save()
	applyHarm(s, h)
	disks := node.Ports{WALDisk: s.Host.Disk("wal"), SnapshotDisk: s.Host.Disk("snap")}
	if data, err := offline.Read(s.Config(), disks, false); err == nil {
		data.Close()
		s.Host.Disk("wal").Clear()
	}
	s.Cluster.Story.Highlight("%s is stopped, and %s", s.Name, harmTexts[h.Kind])
	s.FatallyDamaged = true
	return func() {
		s.FatallyDamaged = false
		restore()
	}, true
}
