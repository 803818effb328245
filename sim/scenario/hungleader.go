package scenario

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// HungLeader hangs the WAL of a calm cluster's leader until another member leads.
func HungLeader(r *Run) {
	chance := r.World.Stream("hung leader")
	if r.Failure != nil || len(r.Voters()) < 3 || !chance.Permille(400) || !settles(r) {
		return
	}
	timeout := r.Setup.ElectionTimeout()
	r.Advance(r.World.Now()+chance.Duration(0, timeout), nil) // any phase of Raft's quorum check
	l := r.Leader()
	if l == nil {
		return
	}
	r.Story.Highlight("leader %s's WAL hangs until it hands over", l.Name)
	const walLane = 0
	l.Host.Hang(walLane)
	p := l.Process
	noop := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
	statemachine.Itself.Sign(noop)
	l.Host.Do(0, world.Request, func() {
		p.Member.Propose(node.Rank{}, noop, func(node.Applied, error) {})
	})
	const attempts = 10 // a transfer may fail by a lost message
	if !r.Advance(r.World.Now()+attempts*timeout, func() bool { return p.Role != node.Leader }) {
		r.Failf("a leader with a hung disk hands over", "%s still leads after %v", l.Name,
			attempts*timeout)
	}
	l.Host.Unhang()
	Recover(r, "after a leader's disk has hung")
}
