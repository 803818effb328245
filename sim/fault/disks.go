package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// Disks is the fault state of a member's disks, in addition to its cluster.Losses.
type Disks struct {
	// DiskFault is set while a manually injected fault is active. RepairDisks clears it.
	DiskFault bool
	// PendingDamage is the damage to apply before the next start, or nil.
	PendingDamage *PendingDamage
	// Known is set if the member's peers know it, so that it must never run on empty disks again.
	// From data format 13 on, that holds once it has taken part in Raft. In older formats it holds
	// once the Raft log has a request from it.
	Known bool

	durableWAL  *walSummary   // a corrupt member's WAL at its last exit, which a start must recover
	startDelay  time.Duration // of the first start
	operatorRNG *prng.Source  // draws the operator's actions
	mistake     *mistake      // nil if the operator has made none
	// lostIncarnation is the newest incarnation that a revert to an old copy has erased, or 0. A
	// process with this number or a lower one reuses an incarnation.
	lostIncarnation uint64
	// foundStale is set once a member has found the current disks stale.
	foundStale bool
}

// DisksOf returns the fault state of a member's disks.
func DisksOf(s *cluster.Replica) *Disks {
	d := cluster.Local[Disks](s)
	if d.operatorRNG == nil {
		d.operatorRNG = s.Cluster.World.Stream("operator of " + s.Name)
	}
	return d
}
