package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// DamageKind is a kind of damage to a stopped member's disks. "Log" in a name means the WAL, and
// "Beside" the snapshot directory.
type DamageKind int

const (
	FlipLast   DamageKind = iota // a bit flips in the last batch
	FlipAny                      // a bit flips in any record
	CutShort                     // a segment is truncated
	Zeroed                       // part of a segment is zeroed
	Garbled                      // part of a segment is randomized
	LogGone                      // all segments are deleted
	foreignLog                   // the WAL is another member's
	LogOlder                     // the WAL is an old copy
	FlipBeside                   // a bit flips in the snapshot directory
	BesideGone                   // the snapshot directory is emptied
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

// PendingDamage is damage to apply before a member's next start. Rand is its random source.
type PendingDamage struct {
	Kind      DamageKind
	powerLoss bool
	olderWAL  *world.Image // an earlier state of the WAL, or nil
	Owed      *walSummary  // the durable WAL at the crash, which a successful start must recover
	Rand      *prng.Source
}

// injectDamageAtRest crashes a member, and damages its disks before it restarts. Sometimes it waits
// until the member is idle, and cuts its power too.
func injectDamageAtRest(in *Injector, f *injection) bool {
	h := &PendingDamage{Kind: DamageKind(f.weighted("kind", 8, 3, 3, 3, 3, 2, 1, 2, 2, 1)),
		Rand: f.forkRNG("harm")}
	waitForIdle, powerLoss := f.boolean("lull", 600), f.boolean("power", 600)
	wait := IdleAfter(in.Cluster) + f.timeBetween("longer", 0, 2*sec)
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

// Damage restarts a member, and applies h meanwhile. A flipped bit must always be detected. For
// other damage it cuts the power only of an idle member, as zeroes in a recent write would look
// like a torn write (see package wal).
func Damage(s *cluster.Replica, h *PendingDamage, powerLoss bool) {
	h.Owed = LogSummary(s, s.Host.Disk("wal").Durable())
	flips := (h.Kind == FlipLast || h.Kind == FlipAny) && h.Owed != nil && h.Owed.commits
	idle := min(s.Host.FaultFree(), s.Host.Disk("wal").SinceSync()) > IdleAfter(s.Cluster)
	h.powerLoss = powerLoss && (flips || idle)
	DisksOf(s).PendingDamage = h
	crash(s, h.powerLoss, ", and "+harmTexts[h.Kind])
}

// IdleAfter returns the time without writes after which a member must have made its WAL's watermark
// durable: half a second and two ticks on a slow clock, plus three jobs that each wait for the
// disk.
func IdleAfter(c *cluster.Cluster) time.Duration {
	return (500*time.Millisecond+2*c.Setup.Node.TickInterval)*11/10 + 3*11*c.Setup.MaxDiskLatency
}

// applyDamage damages a member's disks just before it starts. It reports whether there was anything
// to damage.
func applyDamage(s *cluster.Replica, h *PendingDamage) bool {
	walDisk, snapDisk, rng := s.Host.Disk("wal"), s.Host.Disk("snap"), h.Rand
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
		other := s.Cluster.Replicas[rng.Intn(len(s.Cluster.Replicas))].Host.Disk("wal").Image()
		walDisk.Restore(other)
		return true
	case BesideGone:
		return snapDisk.Clear()
	case FlipBeside:
		p, ok := pickSnapshotOffset(s, rng)
		return ok && snapDisk.FlipBits(p.file, p.off, 1<<rng.Intn(8))
	}
	return h.DamageLog(walDisk)
}

// DamageLog damages a random record of a WAL, and reports whether it did.
func (h *PendingDamage) DamageLog(log *world.Disk) bool {
	records := walRecords(log)
	lastBatch := slices.DeleteFunc(slices.Clone(records), func(record wal.Record) bool {
		return h.Owed == nil || record.Batch != h.Owed.batch || record.Kind == "header"
	})
	if len(records) == 0 {
		return false
	}
	if h.Kind == FlipLast && len(lastBatch) > 0 || h.Rand.Permille(300) && len(lastBatch) > 0 {
		records = lastBatch
	}
	record := records[h.Rand.Intn(len(records))]
	offset := record.Offset + h.Rand.Between(0, record.Bytes-1)
	switch h.Kind {
	case CutShort:
		return log.Truncate(record.File, offset)
	case Zeroed:
		return log.Overwrite(record.File, offset, make([]byte, 1<<20))
	case Garbled:
		garbage := make([]byte, h.Rand.Between(1, 4<<10))
		if h.Rand.Permille(500) {
			garbage = make([]byte, 1<<20)
		}
		for i := range garbage {
			garbage[i] = byte(h.Rand.Intn(256))
		}
		return log.Overwrite(record.File, offset, garbage)
	}
	return log.Corrupt(record.File, offset, 1<<h.Rand.Intn(8))
}

// DamageFatally damages the disks of a stopped member so that it cannot start. If the first damage
// hits nothing that a start needs, the WAL is deleted too. Seeds never call undo.
func DamageFatally(s *cluster.Replica, rng *prng.Source) (undo func(), damaged bool) {
	kinds := []DamageKind{FlipAny, CutShort, Zeroed, Garbled, LogGone}
	h := &PendingDamage{Kind: kinds[rng.Intn(len(kinds))], Rand: rng}
	restore := s.Host.Save()
	applyDamage(s, h)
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
