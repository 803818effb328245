package scenario

import (
	"time"

	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/liveness"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// FaultFree runs a steady load without faults, in some runs. Responses must meet their deadlines.
func FaultFree(r *Run) {
	rng := r.World.Stream("calm")
	if !r.begin(rng.Permille(500)) {
		return
	}
	defer liveness.Steady(r.Cluster)()
	r.sleep(2 * r.Setup.ElectionTimeout())
	if !awaitStableLeader(r) {
		return
	}
	c := &r.Clients.FaultFree
	c.On, c.MaxOps, c.From, c.MaxLatency = true, len(r.Clients.History)+client.FaultFreeOps, r.Now(), int64(client.FaultFreeWithin)
	r.Clients.Quiet = false
	r.Clients.WidenWindows()
	r.Story.Highlight("steady load: responses must meet their deadlines")
	actor.JoinFaultFree(r.Actors)
	injectBriefStall(r)
	leaders := r.Counts.Leaders
	r.sleep(rng.Duration(8*time.Second, 16*time.Second))
	if r.Counts.Leaders != leaders {
		r.Failf("a healthy quorum keeps its leader", "there was an election without any fault")
	}
	c.On, c.To, r.Clients.Quiet = false, r.Now(), true
	r.Counts.FaultFree += uint64(c.To-c.From) / uint64(time.Second)
	r.Story.Say("the steady load ends")
	r.Clients.CheckIdleConnections()
}

// injectBriefStall sometimes stalls one member or its disks, too briefly for an election.
// Afterwards the member must meet the same deadlines as the others.
func injectBriefStall(r *Run) {
	rng := r.World.Stream("brief stalls")
	if !rng.Permille(500) {
		return
	}
	s, limit := r.Replicas[rng.Intn(len(r.Replicas))], r.Setup.ElectionTimeout()/4
	wait, d, disksOnly := rng.Duration(time.Second, 4*time.Second), rng.Duration(limit/4, limit), rng.Permille(400)
	r.Clients.FaultFree.Stalls = r.Now() + int64(wait+d)
	r.After(wait, func() {
		if s.Process == nil || !r.Clients.FaultFree.On {
			return
		}
		r.Story.Say("%s stalls for %v (only its disks: %v)", s.Name, d, disksOnly)
		if disksOnly {
			r.Effects.SlowDisk(s.Host, max(100, int(25*d/r.Setup.MaxDiskLatency))).For(d)
		} else {
			r.Effects.Pause(s.Host).For(d)
		}
		r.After(d, func() { r.Clients.FaultFree.StallEnd = r.Now() })
	})
}

// AwaitExpiries lets the cluster idle until most leases must have expired. That gives the final
// lease check a deadline for them, however short the earlier leaders' terms were.
func AwaitExpiries(r *Run) {
	if !r.begin(len(r.Clients.Leases) > 0) {
		return
	}
	r.Clients.EndRenewals()
	idle := 22 * time.Second // a TTL of 12 s, clock drift, and the check's slack
	if r.Setup.Load.Rate == 0 {
		idle += 20 * time.Second // most longer TTLs too, where time is cheap
	}
	for end := r.World.Now() + idle; r.Failure == nil && r.World.Now() < end; {
		if l := r.Leader(); l != nil {
			r.Checks.ExtendTenure(l.Process.Term)
		}
		r.sleep(time.Duration(check.TenureGap) / 2)
	}
}

// releaseTimeout is how soon after the last request a member must release its per-request state. A
// snapshot transfer or a hash check may last until then.
const releaseTimeout = 30 * time.Second

// CheckLeaks checks for leaks: an idle member must retain no more than a new one, regardless of its
// past load. A member's next lease request acknowledges the leader's earlier responses. So the
// members keep sending such requests, and one response for each remains.
func CheckLeaks(r *Run) {
	if !r.begin(true) {
		return
	}
	inFlight := make(map[*cluster.Process]bool) // never iterated
	released := make(map[*cluster.Replica]bool) // never iterated
	for end := r.World.Now() + releaseTimeout; r.Failure == nil; r.sleep(100 * time.Millisecond) {
		members, remaining := r.Present(), 0
		for _, s := range members {
			if s.Process == nil || released[s] {
				continue
			}
			status, resources := s.Process.Member.Status(), client.LeakedResource(s.Process)
			released[s] = resources == "" && status.PinnedViews == 0 && status.LeaseResponses <= len(members)
			if released[s] {
				continue
			}
			remaining++
			if r.World.Now() > end && resources != "" {
				r.Fail(&cluster.Failure{Invariant: "without faults, nothing is held for a client that has gone", Message: s.Name + " has " + resources})
				return
			}
			if r.World.Now() > end {
				r.Failf("nobody remembers what is over", "%s holds %d views, the oldest of entry %d (it has applied entry %d), and %d responses to lease requests",
					s.Name, status.PinnedViews, status.OldestView, status.Applied, status.LeaseResponses)
				return
			}
		}
		if remaining == 0 {
			return
		}
		for _, s := range members {
			if p := s.Process; p != nil && !inFlight[p] {
				inFlight[p] = true
				s.Host.Do(0, world.Request, func() { p.Member.TimeToLive(1, func(lease.TTL, error) { inFlight[p] = false }) })
			}
		}
	}
}
