package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

// Disks is what faults know of a seat's disks, beside its cluster.Losses.
type Disks struct {
	// DiskFault says that they were made to fail by hand. RepairDisks clears it.
	DiskFault bool
	// Harm is damage that the next start is to find; nil: none.
	Harm *Harm
	// Known: the member must never run on empty disks again. From format 13 on that holds once it
	// has taken part in Raft; before, once a request of it is in the log.
	Known bool

	durableWAL  *walSummary   // as Harm.Owed, when the last life ended with defects on its disks
	startDelay  time.Duration // by which its first start is later than the others'
	operatorRNG *prng.Source  // draws what the operator does
	mistake     *mistake      // nil: he has made none
	// lostIncarnation is the newest incarnation of which an old copy knows nothing. A run with this number or
	// a lower one is one that was lived before.
	lostIncarnation uint64
	// foundStale: a member has found the present disks stale.
	foundStale bool
}

// DisksOf returns those of a seat.
func DisksOf(s *cluster.Seat) *Disks {
	d := cluster.Local[Disks](s)
	if d.operatorRNG == nil {
		d.operatorRNG = s.Cluster.World.Stream("operator of " + s.Name)
	}
	return d
}
