package scenario

import (
	"time"

	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/fault/damage"
)

// Random damage may exceed what a cluster survives. The ledger then chooses what the run must show.

// repairWindow is how long the operator tries to repair single members, before it is a disaster.
const repairWindow = 20 * time.Second

// OutlastsFaults reports whether a run goes on after its fault phase. If not, the operator has
// followed a disaster runbook.
func OutlastsFaults(r *Run) bool {
	if r.Failure != nil || r.Clients.Damage.Expected() == damage.Recovers {
		return true
	}
	if skips.LostCluster.If(&r.Counts, !regainsQuorum(r, startWriters(r, r.World.Stream("loss")))) {
		followRunbook(r)
	}
	return !r.destroyed
}

// FreeDamage ends a run with a burst of random damage under load, which spares no quorum.
func FreeDamage(r *Run) {
	if !r.begin(true) {
		return
	}
	rng := r.World.Stream("free damage")
	writers := startWriters(r, rng)
	r.Faults.Devastate(rng)
	r.sleep(rng.Duration(0, 5*time.Second))
	if regainsQuorum(r, writers) {
		Repair(r, "after a burst of damage")
	} else {
		followRunbook(r)
	}
}

// regainsQuorum ends the reversible faults and then the writers, and reports whether the cluster
// must recover. Meanwhile it may serve or not, but all invariants hold.
func regainsQuorum(r *Run, writers *writerGroup) bool {
	ledger := r.Clients.Damage
	r.Faults.Heal()
	r.Advance(r.World.Now()+repairWindow/10, ledger.Forked)
	writers.stopped = true
	r.Advance(r.World.Now()+repairWindow, ledger.Forked)
	r.Faults.RecordRepairs()
	return ledger.Expected() == damage.Recovers
}
