package scenario

import (
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
)

// HungCatchUp makes a follower miss more entries than the leader has in memory, and then hangs the
// leader's catch-up reads. The leader also loses its link to the third member, so nothing commits,
// and it must step down. The follower must then catch up.
func HungCatchUp(r *Run) {
	const maxCached = 50
	config := &r.Setup.Node
	if !r.begin(len(r.Voters()) == 3 && config.CatchUpEntries <= maxCached) {
		return
	}
	restoreNetwork := useFastNetwork(r)
	if !awaitStableLeader(r) {
		return
	}
	rng, leader := r.World.Stream("hung catch-up"), r.Leader()
	others := followers(r, rng)
	lagging, third := others[0], others[1]
	r.Story.Highlight("leader %s's catch-up reads hang while %s lags", leader.Name, lagging.Name)
	isolation := r.Effects.Isolate(lagging.Host)
	for range config.CatchUpEntries + 10 {
		done := false
		proposeNoop(leader.Process, func(core.Applied, error) { done = true })
		if !r.await("a write", func() bool { return done }) {
			return
		}
	}
	target := leader.Process.Member.Status().Applied + 1
	r.Story.Say("%s and %s lose their link", leader.Name, third.Name)
	faults := slices.Concat(
		r.Effects.StallLane(leader.Host, slices.Index(cluster.Lanes, "HistoryLane")),
		r.Effects.Cut(leader.Host, third.Host), r.Effects.Cut(third.Host, leader.Host))
	isolation.Release()
	proposeNoop(leader.Process, func(core.Applied, error) {})

	limit := client.ServeWithin
	caughtUp := func() bool {
		return lagging.Process != nil && lagging.Process.Member.Status().Applied >= target
	}
	if !r.Advance(r.World.Now()+limit, caughtUp) {
		r.Failf("a leader with a hung disk hands over", "%s has not caught up after %v: %s",
			lagging.Name, limit, r.Clients.Positions())
	}
	faults.Release()
	restoreNetwork()
	Recover(r, "after a leader's catch-up reads have hung")
}
