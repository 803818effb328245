package scenario

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
)

const invariantOneCluster = "no second cluster beside a reachable one"

// FirstMember grows a cluster from one member, as kubeadm does. That member then loses its disk,
// and starts with its first flags, which name no peer. It must exit: before it bootstraps if the
// others reach it, and otherwise once they do.
func FirstMember(r *Run) {
	rng := r.World.Stream("first member")
	first := r.Replicas[0]
	if !r.begin(r.Setup.Members == 1 && slices.Contains(r.Voters(), first)) {
		return
	}
	r.AllowChanges()
	for i := 0; r.Failure == nil && len(r.Voters()) < 3; i++ {
		addVoter(r, []string{fmt.Sprintf("http://grown%d.simulated:2380", i)})
	}
	Recover(r, "after the cluster has grown")
	if r.Failure != nil {
		return
	}
	r.Story.Highlight("%s is wiped, and starts with flags that name only itself", first.Name)
	rival := r.NewRival()
	defer rival.Close()
	wiped := rival.Occupy(first)
	wiped.Flags.Reachable = true
	r.Checks.AllowLoss(rival, skips.AllDisksLost)
	checkWaitsForPeers(rival)
	rival.AllowedExits = []cluster.AllowedExit{{
		Exemption: "it was wiped, and has met its cluster",
		Applies: func(_ *cluster.Replica, err error, _ bool) bool {
			return errors.Is(err, membership.ErrBootstrapped) || errors.Is(err, core.ErrStaleData)
		},
		Exited: func(s *cluster.Replica) { s.Gone = true },
	}}
	r.sleep(rng.Duration(0, 10*time.Second))
	wiped.Start(false)
	if rng.Permille(300) {
		r.Effects.Isolate(first.Host).For(rng.Duration(0, 5*time.Second))
	}
	if !r.Advance(r.World.Now()+client.ServeWithin, func() bool { return wiped.Gone }) {
		r.Failf(invariantOneCluster, "%s still runs after %v", first.Name, client.ServeWithin)
		return
	}
	wiped.Start(false)
	if wiped.Process != nil {
		r.Failf("a verdict survives a restart", "%s starts again", first.Name)
	}
	wiped.Absent = true
	removeMember(r, first)
	Recover(r, "after the first member was wiped")
}

// checkWaitsForPeers fails the run if a lone member bootstraps before its peers could dial it
// twice, or although one has.
func checkWaitsForPeers(c *cluster.Cluster) {
	var deadline time.Duration
	contacted := false
	c.On.Started.Add(func(*cluster.Process) {
		deadline = c.World.Now() + 2*links.RedialPeriod*9/10 // its clock may run fast
	})
	c.On.PeerConnected.Add(func(*cluster.Process, port.MemberID) {
		contacted = contacted || c.World.Now() < deadline
	})
	c.On.Committed.Add(func(p *cluster.Process, _ core.LogEntry) {
		if contacted || c.World.Now() < deadline {
			c.Failf(invariantOneCluster, "%s bootstraps; a peer has contacted it: %t",
				p.Replica.Name,
				contacted)
		}
	})
}
