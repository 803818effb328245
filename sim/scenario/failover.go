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
	chance := r.World.Stream("failover")
	within := failoverWithin(r)
	voters := r.Voters()
	if !r.begin(r.Setup.NoticedEnds && len(voters) >= 3 && within <= r.Setup.ElectionTimeout()*2/3) {
		return
	}
	defer quicken(r)()
	if r.Faults.Ways != nil { // until no connection is new
		r.sleep(connectionsRest)
	}
	if !settles(r) {
		return
	}
	l, c := r.Leader(), r.Clients.Add()
	for c.At == l || !slices.Contains(voters, c.At) {
		c.At = voters[chance.Intn(len(voters))]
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
			r.World.After(failoverHop, world.Client, write)
		}
	}
	r.Story.Highlight("leader %s is killed: failover must beat the election timeout", l.Name)
	r.Counts.Failovers++
	l.Crash(false)
	write()
	if !r.Advance(r.World.Now()+within, func() bool { return acknowledged }) {
		r.Fail(&cluster.Failure{Promise: "prompt failover", Story: fmt.Sprintf("%s, who led, was killed, and %v later no write was acknowledged; an election timeout is %v",
			l.Name, within, r.Setup.ElectionTimeout()), Subject: r.Clients.Waiting()})
		return
	}
	l.StartSoon()
	Recover(r, "after a leader was killed in a calm time")
}

// failoverHop is the longest time that a message takes then.
const failoverHop = 2 * time.Millisecond

// quicken makes the disks steady, and lets no message be lost or take longer than failoverHop.
func quicken(r *Run) (undo func()) {
	undo = liveness.Steady(r.Cluster)
	r.Effects.SetBaseline(world.Weather{DelayLeast: failoverHop / 10, DelayMost: failoverHop,
		BulkBytesPerSecond: r.Setup.Fair.BulkBytesPerSecond})
	r.sleep(4 * r.Setup.ElectionTimeout())
	return undo
}

// failoverWithin is how long a failover may take. The first that stands for election waits for half a tick. What follows is some twenty messages one after the other,
// each of which may wait for a turn to end, and some writes to the log: a vote on two members, and two entries.
func failoverWithin(r *Run) time.Duration {
	return r.Setup.Node.TickInterval + 40*failoverHop + 8*r.Setup.DiskMost
}
