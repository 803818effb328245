package scenario

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/fault/effect"
)

const invariantForcedStart = "a forced start keeps all that the survivor had"

var (
	markQuorumWiped = mark.New("a majority of the voters is wiped, and must not bootstrap")
	markLossyForce  = mark.New("a forced start loses committed entries")
)

// WipedMajority wipes all members but one, which may lag, while clients write. The wiped ones must
// stay out. The operator then forces a new cluster from the survivor. As docs/disaster-recovery.md
// states, only the entries that it did not have on disk are lost.
func WipedMajority(r *Run) {
	if !r.begin(len(r.Voters()) >= 2 && r.Clients.Damage.HasDiskIDs()) {
		return
	}
	r.destroyed = true
	rng := r.World.Stream("wiped majority")
	survivor := shuffled(r.Voters(), rng)[0]
	writers := startWriters(r, rng)
	writers.add(survivor)
	var lag effect.Handle
	switch rng.Intn(3) {
	case 0:
		lag = r.Effects.Isolate(survivor.Host)
	case 1:
		lag = r.Effects.StallLane(survivor.Host, cluster.WALLane)
	}
	r.sleep(rng.Duration(0, 4*r.Setup.ElectionTimeout()))
	writers.stopped = true

	r.Story.Highlight("quorum loss: all members but %s are wiped", survivor.Name)
	markQuorumWiped.Hit()
	survivor.Crash(rng.Permille(700))
	survivor.StartAfter(rng.Duration(0, 4*time.Second))
	lag.Release()
	for _, s := range r.Present() {
		if s != survivor {
			// Only the disk of an initial member prevents a bootstrap by itself.
			s.Flags.JoinExisting = s.Flags.JoinExisting || s.Joins != nil || survivor.Joins != nil
			r.Faults.Empty(s, true)
		}
	}
	leaders := r.Counts.Leaders
	r.sleep(10 * time.Second)
	if r.Counts.Leaders != leaders {
		r.Failf("no member comes back without its data", "a leader is elected without a quorum")
	}
	survivor.Crash(false)
	fault.RearmForce(survivor)
	for _, s := range r.Replicas {
		s.Retire()
	}
	forceFrom(r, survivor)
	r.sleep(time.Second) // until the watchers have noticed
}

// forceFrom starts a survivor with --force-new-cluster. Its log may diverge from the committed one,
// so it runs as a history of its own.
func forceFrom(r *Run, survivor *cluster.Replica) {
	log, err := wal.Verify(survivor.Host.Disk("wal").Durable())
	if err != nil {
		r.Failf(invariantForcedStart, "the WAL of %s does not verify: %v", survivor.Name, err)
		return
	}
	end := log.End()
	forced := r.NewRival()
	defer forced.Close()
	if r.Checks.CommittedEnd().After(end) {
		markLossyForce.Hit()
		r.Checks.AllowLoss(forced, skips.RequestedLoss)
	}
	s := forced.Adopt(survivor)
	s.Flags.ForceNewCluster = true
	var term uint64
	forced.On.Committed.Add(func(_ *cluster.Process, e core.LogEntry) { term = e.Term })
	forced.On.Applied.Add(func(_ *cluster.Process, state core.IndexedHash) {
		hash, known := r.Checks.States.At(state.Index)
		common := known && state.Index <= end.Index && term == r.Checks.CommittedTerm(state.Index)
		if common && hash != state.Hash || state.Index == end.Index && term != end.Term {
			r.Failf(invariantForcedStart, "%s has another state after entry %d", s.Name, state.Index)
		}
	})
	s.Start(true)
	r.await("the forced member to lead", func() bool {
		return forced.Leader() != nil && s.Process.Member.Status().Applied > end.Index
	})
	if lost := r.Checks.CommittedLog().Revision(); r.Failure == nil && skipsWhenForced(s) {
		v := s.Process.Member.AcquireView()
		if v.Revision() <= lost {
			r.Failf(check.InvariantNoReuse, "%s is forced, and leads at revision %d, although the "+
				"old history had reached %d", s.Name, v.Revision(), lost)
		}
		v.Release()
	}
	s.Retire()
}
