package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

// Disks is the fault state of a seat's disks, in addition to its cluster.Losses.
type Disks struct {
	// DiskFault is set while a manually injected fault is active. RepairDisks clears it.
	DiskFault bool
	// Harm is the damage to apply before the next start, or nil.
	Harm *Harm
	// Known is set if the member must never run on empty disks again. From format 13 on that holds
	// once it has taken part in Raft; before, once the log has a request from it.
	Known bool

	durableWAL  *walSummary   // like Harm.Owed, for a corrupt member's last process
	startDelay  time.Duration // of the first start
	operatorRNG *prng.Source  // draws the operator's actions
	mistake     *mistake      // nil if the operator has made none
	// lostIncarnation is the newest incarnation that a revert to an old copy has erased.
	// Incarnations up to it are repeats.
	lostIncarnation uint64
	// foundStale is set once a member has found the current disks stale.
	foundStale bool
}

// DisksOf returns the fault state of a seat's disks.
func DisksOf(s *cluster.Seat) *Disks {
	d := cluster.Local[Disks](s)
	if d.operatorRNG == nil {
		d.operatorRNG = s.Cluster.World.Stream("operator of " + s.Name)
	}
	return d
}
