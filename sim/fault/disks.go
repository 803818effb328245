package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// Disks is what faults know of a seat's disks, beside its cluster.Losses.
type Disks struct {
	// DiskFault says that they are full, or about to fail.
	DiskFault bool
	// Harm is damage that the next start is to find; nil: none.
	Harm *Harm
	// Known: the member must never run on empty disks again. From format 13 on that holds once it
	// has taken part in Raft; before, once a request of it is in the log.
	Known bool

	owed     *logState       // as Harm.Owed, when the last life ended with defects on its disks
	older    *world.Image    // of the log, some time ago; nil: none yet
	repaired map[string]bool // files whose defects the run has mended; looked up, never ranged
	late     time.Duration   // by which its first start is later than the others'
	losses   *prng.Source    // draws what the operator does when a member refuses empty ones
	operator *prng.Source    // draws all else that he does
	mess     *mess           // nil: he has made none
	// era grows when earlier copies become unusable: at a wipe, and when the member is the only
	// voter. A copy would lead at once on reaching that point, and no lost message could prevent it.
	era uint64
	// forgot is the newest incarnation of which an old copy knows nothing. A run with this number or
	// a lower one is one that was lived before.
	forgot uint64
	// initialized: a member has taken part in Raft on the present disks.
	initialized bool
	// condemned: a member has found the present disks stale.
	condemned bool
}

// DisksOf returns those of a seat.
func DisksOf(s *cluster.Seat) *Disks {
	d := cluster.Local[Disks](s)
	if d.losses == nil {
		d.losses, d.repaired = s.Cluster.World.Stream("losses "+s.Name), map[string]bool{}
		d.operator = s.Cluster.World.Stream("operator of " + s.Name)
	}
	return d
}
