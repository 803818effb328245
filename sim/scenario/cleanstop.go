package scenario

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
)

const cleanStopPromise = "a clean stop backs up all acknowledged writes"

// StopsCleanly stops all members just after a write, at once or in turn, and restarts them. The
// bucket must have that write while they are down.
func StopsCleanly(r *Run) {
	if !r.begin(hasBackups(r)) || !settles(r) || !catchesUp(r) {
		return
	}
	// A job from when the bucket was slow may still occupy a former leader's lane.
	r.Advance(r.World.Now()+shipsWithin, r.Bucket.Idle)
	writeToShip(r)
	r.sleep(r.Setup.Ticks(2)) // its upload delays that of the next write
	writeToShip(r)
	owed := shipping(r)
	if r.Failure != nil || r.skipIf(owed.History == "", verdict.LeaderChange) {
		return
	}
	chance := r.World.Stream("clean stop")
	// The longest pause lets a leader without followers step down.
	pause := r.Setup.Ticks([]int{0, 3, 3 * r.Setup.Node.ElectionTicks}[chance.Intn(3)])
	var stopped []*cluster.Seat
	asked := 0
	for _, s := range shuffled(r.Present(), chance) {
		if s.Process != nil {
			asked++
			r.Faults.Stop(s, func() { stopped = append(stopped, s) })
			r.sleep(chance.Duration(0, pause))
		}
	}
	r.Advance(r.World.Now()+time.Minute, func() bool { return len(stopped) == asked })
	restorable := r.Checks.Restorable(owed.History)
	if len(stopped) < asked || restorable < owed.Written {
		r.Failf(cleanStopPromise, "%d of %d members have stopped; entry %d was applied, and the "+
			"bucket ends at %d", len(stopped), asked, owed.Written, restorable)
		return
	}
	for _, s := range stopped {
		s.StartSoon()
	}
	Recover(r, "after a clean stop of all members")
}
