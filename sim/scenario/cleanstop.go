package scenario

import (
	"time"

	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
)

const invariantCleanStop = "a clean stop backs up all acknowledged writes"

// StopsCleanly stops all members just after a write, at once or in turn, and restarts them. The
// bucket must have that write while they are down.
func StopsCleanly(r *Run) {
	if !r.begin(hasBackups(r)) || !awaitStableLeader(r) || !awaitUpload(r) {
		return
	}
	// A job from when the bucket was slow may still occupy a former leader's lane.
	r.Advance(r.World.Now()+uploadTimeout, r.Bucket.Idle)
	putAuditKey(r)
	r.sleep(r.Setup.Ticks(2)) // its upload delays that of the next write
	putAuditKey(r)
	want := backupState(r)
	if r.Failure != nil || r.skipIf(want.History == "", skips.LeaderChange) {
		return
	}
	rng := r.World.Stream("clean stop")
	// The longest pause lets a leader without followers step down.
	pause := r.Setup.Ticks([]int{0, 3, 3 * r.Setup.Node.ElectionTicks}[rng.Intn(3)])
	var stopped []*cluster.Replica
	requested := 0
	for _, s := range shuffled(r.Present(), rng) {
		if s.Process != nil {
			requested++
			r.Faults.Stop(s, func() { stopped = append(stopped, s) })
			r.sleep(rng.Duration(0, pause))
		}
	}
	r.Advance(r.World.Now()+time.Minute, func() bool { return len(stopped) == requested })
	restorable := r.Checks.Restorable(want.History)
	if len(stopped) < requested || restorable < want.Written {
		r.Failf(invariantCleanStop, "%d of %d members have stopped; entry %d was applied, and the "+
			"bucket ends at %d", len(stopped), requested, want.Written, restorable)
		return
	}
	rebooted := rng.Permille(500)
	for _, s := range stopped {
		if rebooted {
			s.Moves++
		}
		s.StartSoon()
	}
	Recover(r, "after a clean stop of all members")
}
