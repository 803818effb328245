package fault

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
)

// The simulated operator follows "Replace a member" in docs/disaster-recovery.md. Apart from the
// product's own repairs, that is the only way in which a cluster gets rid of damage.

// damageExit lets a damaged member exit or refuse to start, and calls the operator.
func (in *Injector) damageExit(
	e skips.Exemption, expected func(s *cluster.Replica, err error, starting bool) bool,
) cluster.AllowedExit {
	applies := func(s *cluster.Replica, err error, starting bool) bool {
		if !expected(s, err, starting) {
			return false
		}
		if starting && !in.Manual {
			in.repair(s, err)
		}
		return true
	}
	return cluster.AllowedExit{Exemption: e.Name, Applies: applies}
}

// lastRepair is when a member was last started with --repair-from-peers.
type lastRepair struct{ at time.Duration }

// lostMarker records that a member has lost the file that marks its disks as stale.
type lostMarker bool

// restartPause is how long a supervisor waits before it repeats a start that has failed at once.
const restartPause = 200 * time.Millisecond

// repair restarts a refused member with --repair-from-peers. While faults last, its supervisor
// often restarts it unchanged first, and it must refuse again.
func (in *Injector) repair(s *cluster.Replica, refusal error) {
	rng := DisksOf(s).operatorRNG
	if !in.Healed && rng.Permille(400) {
		if rng.Permille(600) && !s.Removed { // only a refusal makes the operator finish a repair
			removeStaleMarker(s)
		}
		return
	}
	in.AllowChanges()
	needsNewDisk := false
	switch {
	case strings.Contains(refusal.Error(), "move the data directory away"):
		needsNewDisk = true // as advised: the damage hides which history the data belongs to
	case boot.Repairable(s.Host.Tree(), refusal):
	case damage.Wiped(s), lacksWAL(s) && errors.Is(refusal, membership.ErrBootstrapped):
		refusal = nil
	case errors.Is(refusal, wal.ErrIdentity), errors.Is(refusal, core.ErrStaleData),
		errors.Is(refusal, datadir.ErrWALLocation): // the flag keeps data that may be intact
		needsNewDisk = true
	default:
		in.Failf("damage is named", "--repair-from-peers would ignore this refusal: %v", refusal)
	}
	if needsNewDisk {
		if !in.ledger.HasQuorum() {
			return // the runbook needs one, and this may be the last copy
		}
		in.replaceDisk(s)
		refusal = nil
	}
	s.StartPlanned = true
	var pause time.Duration
	last := cluster.Local[lastRepair](s)
	if last.at == in.World.Now() {
		pause = restartPause // it was refused at once, for example as no peer is up
	}
	last.at = in.World.Now() + pause
	in.After(pause, func() {
		in.Story.Say("%s starts with --repair-from-peers", s.Name)
		s.Repair(refusal)
	})
}

// listCurrentPeers gives a removed member the current member list and
// --initial-cluster-state=existing, as the runbook does, if its repair was interrupted and no
// marker calls the operator back. It needs both: all its initial peers may be gone, and without the
// flag it waits under its removed id.
func listCurrentPeers(s *cluster.Replica) {
	if *cluster.Local[lostMarker](s) && cluster.Local[lastRepair](s).at != 0 {
		s.Flags.JoinExisting = true
	}
}

// replaceDisk gives a member an empty disk, and the flag that forbids a bootstrap.
func (in *Injector) replaceDisk(s *cluster.Replica) {
	s.Flags.JoinExisting = true
	in.Empty(s, false)
}

// ReplaceDamagedDisks replaces the disks of members that run with damage, and reports whether there
// were any. Call it once the product has had time for its own repairs.
func (in *Injector) ReplaceDamagedDisks() (replaced bool) {
	for _, s := range in.Present() {
		switch {
		case !damage.Corrupt(s):
		case HasDamagedFiles(s) || DisksOf(s).lostIncarnation > 0:
			in.replaceDisk(s)
			replaced = true
		default:
			damage.RecordRepair(s)
		}
	}
	return replaced
}

// HasDamagedFiles reports whether a fault has changed files that a member still has.
func HasDamagedFiles(s *cluster.Replica) bool { return s.MayBeDamaged || check.Defective(s) }

// RecordRepairs tells the ledger of the running members that have rewritten or deleted all their
// damaged files.
func (in *Injector) RecordRepairs() {
	for _, s := range in.Present() {
		if d := DisksOf(s); s.Process != nil && !HasDamagedFiles(s) && d.lostIncarnation == 0 {
			damage.RecordRepair(s)
		}
	}
}

// addStaleDiskChecks checks that a member which has found its disks stale never starts on them
// again.
func addStaleDiskChecks(in *Injector) {
	in.On.Failed.Add(func(p *cluster.Process, err error) {
		if errors.Is(err, membership.ErrBootstrapped) || errors.Is(err, core.ErrStaleData) {
			DisksOf(p.Replica).foundStale = true
		}
	})
	in.On.Started.Add(func(p *cluster.Process) {
		if DisksOf(p.Replica).foundStale {
			in.Failf("a verdict survives a restart",
				"%s has found its disks stale, and starts on them again", p.Replica.Name)
		}
	})
}

// removeStaleMarker deletes the file that marks the disks as stale, as an ephemeral volume does at
// each restart. Otherwise no run would reach the defences behind that marker.
func removeStaleMarker(s *cluster.Replica) {
	s.Cluster.Story.Say("%s loses the record that its disks are stale", s.Name)
	path := filepath.Join(s.Flags.DataDir, datadir.MemberName, datadir.StaleName)
	_ = s.Host.Tree().Remove(path) // it may be gone already
	DisksOf(s).foundStale = false
	*cluster.Local[lostMarker](s) = true
}
