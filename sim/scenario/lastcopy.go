package scenario

import (
	"errors"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
)

// A survivor with damaged disks starts with --repair-from-peers, and only the second history has a
// quorum. The survivor's data may be the last copy, so it must stay in place.

const invariantLastCopy = "no repair replaces the data of another history"

var markLastCopyKept = mark.Rare("a damaged survivor is not repaired from a second history")

// survivorState is the state of a damaged survivor.
type survivorState struct {
	damaged bool
	// refused reports that the second history has refused to replace it.
	refused bool
}

// damageSurvivor damages a survivor's disks so that it cannot start. It reports whether it did.
func (b *splitBrain) damageSurvivor(s *cluster.Replica) bool {
	// Without a snapshot, the damage may leave no data to protect. An added member then rightly
	// joins under an unused id that the second history lists at its URL: see node/boot/markers.go.
	disk, _ := s.Host.Disk("snap").Peek()
	snapshots, _ := snapshot.List(disk) // Peek never fails
	if s.Flags.JoinExisting && len(snapshots) == 0 {
		return false
	}
	s.Crash(false)
	_, damaged := fault.DamageFatally(s, b.rng)
	state := cluster.Local[survivorState](s)
	state.damaged = damaged
	b.rival.On.Reconfigured.Add(func(_ *cluster.Process, c cluster.Change) {
		if id := uint64(s.Peer.ID); c.Newest && c.Before.Has(id) && !c.Now.Has(id) {
			b.Failf(invariantLastCopy, "the second history replaces %s", s.Name)
		}
	})
	b.On.Starting.Add(func(starting *cluster.Replica) {
		if starting == s && state.damaged {
			b.checkDataKept(s)
		}
	})
	return damaged
}

// checkDataKept fails the run if a survivor's data directory has become another member's.
func (b *splitBrain) checkDataKept(s *cluster.Replica) {
	identity, known, _ := boot.ReadIdentity(s.Host.Tree(), s.Flags.DataDir)
	if known && identity.Self != s.Peer.ID {
		b.Failf(invariantLastCopy, "%s has moved its data aside, to join as %s", s.Name,
			b.NameOf(identity.Self))
	}
}

// damagedSurvivorExit also acts like the server: after a refusal for damage, it restarts the
// member to request a repair.
var damagedSurvivorExit = cluster.AllowedExit{
	Exemption: skips.OtherHistory.Name,
	Applies: func(s *cluster.Replica, err error, starting bool) bool {
		state := cluster.Local[survivorState](s)
		switch {
		case !starting || !state.damaged:
			return false
		case errors.Is(err, call.ErrOtherClusterHistory):
			markLastCopyKept.Hit()
			state.refused = true
			return true
		case errors.Is(err, datadir.ErrWALLocation): // the other history has never seen it start
			state.refused = true
			return true
		case !boot.Repairable(s.Host.Tree(), err):
			return false
		}
		s.StartPlanned = true
		s.Cluster.After(0, func() { s.Repair(err) })
		return true
	},
}
