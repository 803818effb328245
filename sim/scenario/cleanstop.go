package scenario

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

const cleanStopPromise = "a clean stop backs up all acknowledged writes"

// StopsCleanly stops all members just after a write, at once or in turn, and restarts them. The
// bucket must have that write while they are down.
func StopsCleanly(r *Run) {
	if r.Bucket == nil || !settles(r) || !catchesUp(r) {
		return
	}
	// A job from when the bucket was slow may still occupy a former leader's lane.
	r.Advance(r.World.Now()+shipsWithin, r.Bucket.Idle)
	writeToShip(r)
	r.Advance(r.World.Now()+r.Setup.Ticks(2), nil) // its upload delays that of the next write
	writeToShip(r)
	owed := shipping(r)
	if r.Failure != nil || owed.History == "" {
		return
	}
	chance := r.World.Stream("clean stop")
	// The longest pause lets a leader without followers step down.
	pause := r.Setup.Ticks([]int{0, 3, 3 * r.Setup.Node.ElectionTicks}[chance.Intn(3)])
	running := slices.Clone(r.Present())
	var stopped []*cluster.Seat
	asked := 0
	for len(running) > 0 {
		i := chance.Intn(len(running))
		s := running[i]
		running = slices.Delete(running, i, i+1)
		if s.Process != nil {
			asked++
			r.Faults.Stop(s, func() { stopped = append(stopped, s) })
			r.Advance(r.World.Now()+chance.Duration(0, pause), nil)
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
