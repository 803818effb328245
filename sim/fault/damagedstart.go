package fault

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world"
)

// walSummary is a WAL's identity and the number of its last batch.
type walSummary struct {
	id    wal.Identity
	batch uint64
	// commits reports a nonzero commit index, without which a hard state may look torn.
	commits bool
}

// LogSummary verifies and summarizes a WAL. It returns nil if the WAL is missing or damaged.
func LogSummary(s *cluster.Replica, d port.Disk) *walSummary {
	sum, err := wal.Verify(d)
	if err != nil {
		return nil
	}
	return &walSummary{sum.Identity, sum.Batch, sum.Commit > 0}
}

// addDamageChecks checks every start on damaged disks, and every report of damage.
func addDamageChecks(in *Injector) {
	in.On.Started.Add(func(p *cluster.Process) { DisksOf(p.Replica).durableWAL = nil })
	in.On.Crashing.Add(recordDurableWAL)
	in.On.Damaged.Add(checkDamageReport)
	in.On.Opening.Add(func(s *cluster.Replica, open func() error) (refused bool) {
		d, counter := DisksOf(s), &in.Counts.DefectsRefused
		harm := d.PendingDamage
		if harm != nil || check.Defective(s) {
			damage.RecordCorruption(s) // scripts and the playground bypass the ledger
		}
		if !damage.Corrupt(s) {
			return false
		}
		recordDurableWAL(s)
		if harm != nil {
			d.PendingDamage = nil
			d.durableWAL = harm.Owed
			counter = &in.Counts.Damaged
			if applyDamage(s, harm) {
				s.MayBeDamaged = true
			}
		}
		if skips.DamagedStart.SkipIf(&in.Counts, hasTailDamage(s, d.durableWAL), skips.UndetectableDamage) {
			s.MayBeDamaged = s.Host.Disk("wal").Clear()
		}
		err := openDamaged(s, open)
		if err == nil {
			return false
		}
		*counter++
		if harm != nil && harm.powerLoss {
			in.Counts.AtRest++
		}
		s.Host.Crash(false)
		s.Refused(err)
		return true
	})
}

// recordDurableWAL saves the summary of a corrupt member's durable WAL.
func recordDurableWAL(s *cluster.Replica) {
	if d := DisksOf(s); d.durableWAL == nil && damage.Corrupt(s) {
		d.durableWAL = LogSummary(s, s.Host.Disk("wal").Durable())
	}
}

// hasTailDamage reports whether a WAL has damage beyond its durable watermark that may look torn.
// A single damaged byte does not. See "Undetected damage" in package wal.
func hasTailDamage(s *cluster.Replica, durable *walSummary) bool {
	reach, err := wal.ReadWatermark(s.Host.Disk("snap"))
	var damagedBytes int64
	for _, d := range s.Host.Disk("wal").Defects() {
		if reach == nil {
			return err == nil
		}
		last := fmt.Sprintf("wal-%016x%s", reach.Seq, path.Ext(d.File))
		if d.File > last || d.File == last && d.Off+d.Size > reach.Offset {
			damagedBytes += d.Size
		}
	}
	return damagedBytes > 1 || damagedBytes == 1 && (durable == nil || !durable.commits)
}

// openDamaged starts a member on damaged disks. The member must either refuse and change nothing,
// or recover all data that it had made durable.
func openDamaged(s *cluster.Replica, open func() error) error {
	c, want := s.Cluster, DisksOf(s).durableWAL
	before, got := diskDigest(s), LogSummary(s, s.Host.Disk("wal"))
	s.MayBeDamaged = s.MayBeDamaged || check.Defective(s)
	err := open()
	skips.DamagedStart.Pass(&c.Counts)
	switch {
	case err != nil && !isDiskError(s, err) && diskDigest(s) != before:
		c.Failf("a refusal changes nothing", "%s refuses to start (%v), but has changed its disks",
			s.Name, err)
	case err != nil || want == nil:
	case got == nil || got.id != want.id:
		c.Failf("no start with an empty or foreign log",
			"%s had a WAL of %d batches, and starts without it", s.Name, want.batch)
	case got.batch < want.batch:
		c.Failf("synced damage is no torn tail", "%s had synced %d batches, and starts with %d",
			s.Name, want.batch, got.batch)
	default:
		c.Counts.StartedDespiteDamage++
	}
	return err
}

func diskDigest(s *cluster.Replica) (sum uint64) {
	for _, name := range cluster.DiskNames {
		sum = sum*31 + s.Host.Disk(name).Digest()
	}
	return sum
}

// isCorrupt reports whether an error names damage that a fault has caused. A running member may
// exit for damage only if it cannot read back a snapshot that it has just received.
func isCorrupt(s *cluster.Replica, err error, starting bool) bool {
	isDamageError := slices.ContainsFunc([]error{wal.ErrCorrupt, wal.ErrIdentity, raftlog.ErrLogMissing,
		datadir.ErrWALLocation, world.ErrUnreadable}, func(e error) bool { return errors.Is(err, e) })
	return isDamageError && damage.Corrupt(s) && (s.MayBeDamaged || check.Defective(s)) &&
		(starting || strings.HasPrefix(err.Error(), "receive a snapshot: "))
}

// checkDamageReport compares a member's report of damage with its disks. The file may have been
// deleted or renamed since it was read.
func checkDamageReport(p *cluster.Process, file string, offset int64, repaired bool) {
	s := p.Replica
	deleted := slices.ContainsFunc(cluster.DiskNames, func(name string) bool {
		d := s.Host.Disk(name)
		renamed := strings.Replace(file, ".log", ".seg", 1)
		return d.RemovedWithDefects(file) || d.RemovedWithDefects(renamed) || d.ReadFailed(file) ||
			d.ReadFailed(renamed)
	})
	if !repaired && !deleted && !s.MayBeDamaged && !check.Defective(s) &&
		!(s.ValuesDamaged && check.IsValueFile(file)) {
		s.Cluster.Failf("damage is real", "%s reports %s as damaged at %d, but its disk is intact",
			s.Name, file, offset)
	}
}
