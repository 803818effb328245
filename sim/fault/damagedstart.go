package fault

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/damage"
	"github.com/detcd/detcd/sim/internal/verdict"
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

// listenToDamage checks every start on damaged disks, and every report of damage.
func listenToDamage(r *Injector) {
	r.On.Started.Add(func(p *cluster.Process) { DisksOf(p.Seat).owed = nil })
	r.On.Crashing.Add(noteOwed)
	r.On.Damaged.Add(checkDamageIsReal)
	r.On.Opening.Add(func(s *cluster.Seat, open func() error) (refused bool) {
		d, counter := DisksOf(s), &r.Counts.DefectsRefused
		harm := d.Harm
		if harm != nil || check.Defective(s) {
			damage.RecordCorruption(s) // scripts and the playground do not ask the ledger
		}
		if !damage.Corrupt(s) {
			return false
		}
		noteOwed(s)
		if harm != nil {
			d.Harm = nil
			d.owed = harm.Owed
			counter = &r.Counts.Damaged
			s.MayBeDamaged = inflict(s, harm) || s.MayBeDamaged
		}
		if verdict.DamagedStart.SkipIf(&r.Counts, hasTailDamage(s), verdict.UndetectableDamage) {
			s.MayBeDamaged = s.Host.Disk("wal").Clear()
		}
		err := openDamaged(s, open)
		if err == nil {
			return false
		}
		*counter++
		if harm != nil && harm.power {
			r.Counts.AtRest++
		}
		s.Host.Crash(false)
		s.Refused(err)
		return true
	})
}

// noteOwed records what a corrupt member has made durable in its WAL.
func noteOwed(s *cluster.Seat) {
	if d := DisksOf(s); d.owed == nil && damage.Corrupt(s) {
		d.owed = LogSummary(s, s.Host.Disk("wal").Durable())
	}
}

// hasTailDamage reports whether a WAL has damage beyond its durable watermark. See
// "What is not noticed" in package wal.
func hasTailDamage(s *cluster.Seat) bool {
	reach, err := wal.ReadReach(s.Host.Disk("snap"))
	defects := s.Host.Disk("wal").Defects()
	return err == nil && slices.ContainsFunc(defects, func(d world.Defect) bool {
		if reach == nil {
			return true
		}
		last := fmt.Sprintf("wal-%016x%s", reach.Seq, path.Ext(d.File))
		return d.File > last || d.File == last && d.Off+d.Size > reach.Offset
	})
}

// openDamaged starts a member on damaged disks. It must either refuse and change nothing, or have
// all that it had made durable.
func openDamaged(s *cluster.Seat, open func() error) error {
	c, owed := s.Cluster, DisksOf(s).owed
	before, kept := digest(s), LogSummary(s, s.Host.Disk("wal"))
	s.MayBeDamaged = s.MayBeDamaged || check.Defective(s)
	err := open()
	verdict.DamagedStart.Pass(&c.Counts)
	switch {
	case err != nil && !isDiskError(s, err) && digest(s) != before:
		c.Failf("a refusal changes nothing", "%s refuses to start (%v), but has changed its disks",
			s.Name, err)
	case err != nil || owed == nil:
	case kept == nil || kept.id != owed.id:
		c.Failf("no start with an empty or foreign log",
			"%s had a WAL of %d batches, and starts without it", s.Name, owed.batch)
	case kept.batch < owed.batch:
		c.Failf("synced damage is no torn tail", "%s had synced %d batches, and starts with %d",
			s.Name, owed.batch, kept.batch)
	default:
		c.Counts.Stood++
	}
	return err
}

func digest(s *cluster.Seat) (sum uint64) {
	for _, name := range cluster.DiskNames {
		sum = sum*31 + s.Host.Disk(name).Digest()
	}
	return sum
}

// isCorrupt reports whether an error names damage that a fault has caused. A running member may
// exit for damage only if it cannot read back a snapshot that it has just received.
func isCorrupt(s *cluster.Seat, err error, starting bool) bool {
	named := slices.ContainsFunc([]error{wal.ErrCorrupt, wal.ErrIdentity, node.ErrLogMissing,
		datadir.ErrWALPlace, world.ErrUnreadable}, func(e error) bool { return errors.Is(err, e) })
	return named && damage.Corrupt(s) && (s.MayBeDamaged || check.Defective(s)) &&
		(starting || strings.HasPrefix(err.Error(), "receive a snapshot: "))
}

// checkDamageIsReal compares a member's report of damage with its disks. The file may have been
// deleted or renamed since it was read.
func checkDamageIsReal(p *cluster.Process, file string, offset int64, repaired bool) {
	s := p.Seat
	deleted := slices.ContainsFunc(cluster.DiskNames, func(name string) bool {
		d := s.Host.Disk(name)
		return d.Wreck(file) || d.Wreck(strings.Replace(file, ".log", ".seg", 1))
	})
	if !repaired && !deleted && !s.MayBeDamaged && !check.Defective(s) &&
		!(s.ValuesDamaged && check.IsValueFile(file)) {
		s.Cluster.Failf("damage is real", "%s reports %s as damaged at %d, but its disk is intact",
			s.Name, file, offset)
	}
}
