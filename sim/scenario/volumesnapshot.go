package scenario

import (
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/fault/effect"
)

var markOnlyHolder = mark.New(
	"a quorum without some committed entries could elect a leader, and one voter has them")

// VolumeSnapshot commits writes on a bare quorum, and then takes one of its members back to a
// volume snapshot. With the voters that missed the writes, it could elect a leader without them.
// Only one member that has them can respond, and it may have just restarted too. The invariants of
// each election and commit then decide: no acknowledged write may be lost.
func VolumeSnapshot(r *Run) {
	rng := r.World.Stream("volume snapshot")
	unfit := func(s *cluster.Replica) bool { return s.Reads != 0 || damage.Damaged(s) }
	if !r.begin(rng.Permille(400) && len(r.Voters()) >= 3 &&
		!slices.ContainsFunc(r.Present(), unfit)) {
		return
	}
	defer useFastNetwork(r)()
	if !awaitStableLeader(r) {
		return
	}
	others := followers(r, rng)
	quorum := shuffled(append([]*cluster.Replica{r.Leader()}, others[:len(r.Voters())/2]...), rng)
	copied, holder, absent := quorum[0], quorum[1], quorum[2:]
	if r.Clients.Damage.IfDamaged(copied) != damage.Recovers { // a listed voter has never started
		r.started = false
		return
	}
	revert := r.Faults.SnapshotVolumes(copied)

	// Without pre-votes, a member that never stopped can disturb the holder's campaigns for longer
	// than the census waits.
	var returning []effect.Handle
	for _, s := range others[len(quorum)-1:] {
		if rng.Permille(500) && !r.Setup.Node.DisablePreVote {
			returning = append(returning, r.Effects.Isolate(s.Host))
		} else {
			returning = append(returning, holdDown(r, s, rng.Permille(500)))
		}
	}
	next := r.Checks.Next
	writers := startWriters(r, rng)
	proposeNoop(holder.Process, func(core.Applied, error) {}) // an alarm may refuse all writes
	if !r.await("a commit on a bare quorum", func() bool { return r.Checks.Next > next }) {
		return
	}
	writers.stopped = true

	returning = append(returning, holdDown(r, copied, rng.Permille(500)))
	var holderDown effect.Handle
	if rng.Permille(600) {
		holderDown = holdDown(r, holder, rng.Permille(500))
	}
	var late []effect.Handle
	for _, s := range absent {
		late = append(late, holdDown(r, s, rng.Permille(500)))
	}
	r.sleep(rng.Duration(0, 4*r.Setup.ElectionTimeout()))
	revert()
	markOnlyHolder.HitIf(len(r.Voters())%2 == 1)
	for _, h := range returning {
		r.Effects.After(rng.Duration(0, r.Setup.ElectionTimeout()/8), h.Release)
	}
	// The census waits one election timeout for it, which must include its start.
	r.Effects.After(rng.Duration(0, r.Setup.ElectionTimeout()*5/8), holderDown.Release)
	r.sleep(8*r.Setup.ElectionTimeout() + time.Second)
	for _, h := range late {
		h.Release()
	}
	Repair(r, "after a member has started from a volume snapshot")
}

// holdDown crashes a member, which starts again as soon as the handle is released.
func holdDown(r *Run, s *cluster.Replica, powerLoss bool) effect.Handle {
	r.Story.Say("%s is down", s.Name)
	s.Crash(powerLoss)
	s.StartPlanned = true
	return r.Effects.HoldDown(s.Host, func() { s.Start(false) })
}
