package scenario

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/check/liveness"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Failover kills the leader of a healthy cluster whose members detect the exit of a peer's process.
// The next write must be acknowledged well within an election timeout.
func Failover(r *Run) {
	rng := r.World.Stream("failover")
	timeout := failoverTimeout(r)
	voters := r.Voters()
	if !r.begin(r.Setup.NoticedEnds && len(voters) >= 3 && timeout <= r.Setup.ElectionTimeout()*2/3) {
		return
	}
	defer useFastNetwork(r)()
	if r.Faults.Routes != nil { // until all connections are old enough to be redialed at once
		r.sleep(minConnectionAge)
	}
	if !awaitStableLeader(r) {
		return
	}
	l, c := r.Leader(), r.Clients.Add()
	for c.At == l || !slices.Contains(voters, c.At) {
		c.At = voters[rng.Intn(len(voters))]
	}
	if !r.Clients.LogIn(c) {
		return
	}
	acknowledged := false
	write := func() { // a delete, as the quota may be exhausted
		c.Send(&pb.DeleteRangeRequest{Key: []byte("a/failover")})
	}
	c.Done = func(ok bool) {
		if acknowledged = ok; !ok { // for example if the client requires a leader
			r.World.After(fastHopDelay, world.Client, write)
		}
	}
	r.Story.Highlight("leader %s is killed: failover must beat the election timeout", l.Name)
	r.Counts.Failovers++
	l.Crash(false)
	write()
	if !r.Advance(r.World.Now()+timeout, func() bool { return acknowledged }) {
		r.Fail(&cluster.Failure{Invariant: "prompt failover", Message: fmt.Sprintf("leader %s was killed, and %v later no write was acknowledged; an election timeout is %v",
			l.Name, timeout, r.Setup.ElectionTimeout()), Subject: r.Clients.Waiting()})
		return
	}
	l.StartSoon()
	Recover(r, "after the leader of a healthy cluster was killed")
}

// fastHopDelay is the maximum message delay under useFastNetwork.
const fastHopDelay = 2 * time.Millisecond

// useFastNetwork makes the disks steady and the network lossless, with delays up to fastHopDelay.
func useFastNetwork(r *Run) (undo func()) {
	undo = liveness.Steady(r.Cluster)
	r.Effects.SetBaseline(world.LinkConditions{MinDelay: fastHopDelay / 10, MaxDelay: fastHopDelay,
		BulkBytesPerSecond: r.Setup.Fair.BulkBytesPerSecond})
	r.sleep(4 * r.Setup.ElectionTimeout())
	return undo
}

// failoverTimeout returns how long a failover may take. The first candidate waits half a tick.
// About twenty sequential messages follow, each of which may wait for a turn to end, and four WAL
// writes: two votes and two entries.
func failoverTimeout(r *Run) time.Duration {
	return r.Setup.Node.TickInterval + 40*fastHopDelay + 8*r.Setup.MaxDiskLatency
}
