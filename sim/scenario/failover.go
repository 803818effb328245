package scenario

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/liveness"
	"github.com/detcd/detcd/sim/world"
)

// Failover holds the cluster to this promise: where a leader's process ends in a calm time, and the others notice that, the next write is acknowledged long before an
// election timeout is over.
func Failover(r *Run) {
	rng := r.World.Stream("failover")
	timeout := failoverTimeout(r)
	voters := r.Voters()
	if !r.begin(r.Setup.NoticedEnds && len(voters) >= 3 && timeout <= r.Setup.ElectionTimeout()*2/3) {
		return
	}
	defer useFastNetwork(r)()
	if r.Faults.Ways != nil { // until no connection is new
		r.sleep(minConnectionAge)
	}
	if !awaitStableLeader(r) {
		return
	}
	l, c := r.Leader(), r.Clients.Add()
	for c.At == l || !slices.Contains(voters, c.At) {
		c.At = voters[rng.Intn(len(voters))]
	}
	if !r.Clients.Introduce(c) {
		return
	}
	acknowledged := false
	write := func() { // what needs no space: the quota may be used up
		c.Send(&pb.DeleteRangeRequest{Key: []byte("a/failover")}, "a")
	}
	c.Done = func(ok bool) {
		if acknowledged = ok; !ok { // as where the client asks for a leader
			r.World.After(fastHopDelay, world.Client, write)
		}
	}
	r.Story.Highlight("leader %s is killed: failover must beat the election timeout", l.Name)
	r.Counts.Failovers++
	l.Crash(false)
	write()
	if !r.Advance(r.World.Now()+timeout, func() bool { return acknowledged }) {
		r.Fail(&cluster.Failure{Promise: "prompt failover", Story: fmt.Sprintf("%s, who led, was killed, and %v later no write was acknowledged; an election timeout is %v",
			l.Name, timeout, r.Setup.ElectionTimeout()), Subject: r.Clients.Waiting()})
		return
	}
	l.StartSoon()
	Recover(r, "after a leader was killed in a calm time")
}

// fastHopDelay is the longest time that a message takes then.
const fastHopDelay = 2 * time.Millisecond

// useFastNetwork makes the disks steady, and lets no message be lost or take longer than fastHopDelay.
func useFastNetwork(r *Run) (undo func()) {
	undo = liveness.Steady(r.Cluster)
	r.Effects.SetBaseline(world.Weather{DelayLeast: fastHopDelay / 10, DelayMost: fastHopDelay,
		BulkBytesPerSecond: r.Setup.Fair.BulkBytesPerSecond})
	r.sleep(4 * r.Setup.ElectionTimeout())
	return undo
}

// failoverTimeout is how long a failover may take. The first that stands for election waits for half a tick. What follows is some twenty messages one after the other,
// each of which may wait for a turn to end, and some writes to the log: a vote on two members, and two entries.
func failoverTimeout(r *Run) time.Duration {
	return r.Setup.Node.TickInterval + 40*fastHopDelay + 8*r.Setup.DiskMost
}
