package scenario

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// HungLeader hangs the WAL of one leader after another. Each must hand over, regardless of the
// phase of Raft's quorum check.
func HungLeader(r *Run) {
	if !r.begin(len(r.Voters()) >= 3) {
		return
	}
	rng, timeout := r.World.Stream("hung leader"), r.Setup.ElectionTimeout()
	const leaders, attempts = 6, 10 // a transfer may fail by a lost message
	for range leaders {
		r.sleep(4*timeout + rng.Duration(0, 2*timeout))
		if !awaitStableLeader(r) {
			return
		}
		l := r.Leader()
		p := l.Process
		r.Story.Highlight("leader %s's WAL hangs until it hands over", l.Name)
		hang := hangWAL(r, p)
		if !r.Advance(r.World.Now()+attempts*timeout, func() bool { return p.Role != core.Leader }) {
			r.Failf("a leader with a hung disk hands over", "%s still leads after %v", l.Name,
				attempts*timeout)
		}
		hang.Release()
	}
	Recover(r, "after a leader's disk has hung")
}

// hangWAL stalls a leader's WAL, and gives it an entry to write.
func hangWAL(r *Run, p *cluster.Process) effect.Handle {
	proposeNoop(p, func(core.Applied, error) {})
	return r.Effects.StallLane(p.Replica.Host, cluster.WALLane)
}

// proposeNoop adds an entry without effect to the log. It needs no user and no space.
func proposeNoop(p *cluster.Process, done func(core.Applied, error)) {
	noop := &pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{}}
	statemachine.MemberCaller.Sign(noop)
	p.Replica.Host.Do(0, world.Request, func() { p.Member.Propose(core.Priority{}, noop, done) })
}

// UnconfirmedLeader makes a leader fail to confirm its leadership for a lease renewal through each
// member, and still remain leader. The leader's WAL stalls briefly, and the messages of a handover
// are dropped. The cluster is healthy afterwards, so each renewal must get a response. Among random
// faults, a forgotten renewal would time out unnoticed.
func UnconfirmedLeader(r *Run) {
	electionTimeout, tick := r.Setup.ElectionTimeout(), r.Setup.Node.TickInterval
	if !r.begin(len(r.Voters()) >= 3 && r.Setup.RequestTimeout() >= 2*electionTimeout) {
		return
	}
	for _, s := range r.Voters() {
		defer r.Effects.SlowDisk(s.Host, 10).Release()
	}
	defer useFastNetwork(r)()
	if !awaitStableLeader(r) {
		return
	}
	l, leaders := r.Leader(), r.Counts.Leaders
	blockTransfer := true
	r.On.Sending.Add(func(m cluster.Message) bool {
		return blockTransfer && (check.RaftOf(m.Payload, raftpb.MsgTimeoutNow) != nil ||
			wire.MessageKind(m.Payload) == "ping")
	})
	r.Story.Highlight("leader %s's WAL hangs during lease renewals", l.Name)
	hang := hangWAL(r, l.Process)
	// The leader still applies the entries from before its stall. So the confirmation must wait for
	// a later one, which Raft accepts only once the first transfer has timed out.
	r.sleep(2*electionTimeout + 2*tick)
	proposeNoop(l.Process, func(core.Applied, error) {})
	r.sleep(tick)
	pending := 0
	for _, s := range r.Voters() {
		p := s.Process
		renewed := func(_ int64, err error) {
			pending--
			if err != nil && !r.skipIf(r.Counts.Leaders != leaders, skips.LeaderChange) {
				r.Failf("a renewal is tried again whose proof has failed",
					"%s is still the leader, and its WAL has resumed, but %s returns: %v", l.Name, s.Name, err)
			}
		}
		pending++
		s.Host.Do(0, world.Request, func() { p.Member.Renew(noLease, renewed) })
	}
	r.sleep(tick)
	r.Story.Say("the WAL of %s resumes", l.Name)
	hang.Release()
	if !r.Advance(r.World.Now()+r.Setup.RequestTimeout()+electionTimeout,
		func() bool { return pending == 0 }) {
		r.Failf(client.InvariantAnswered, "%d renewals have no response after %s failed to confirm its leadership",
			pending, l.Name)
	}
	blockTransfer = false
	Recover(r, "after a leader's WAL has stalled")
}

// noLease is an unused lease id. Its renewal needs the same confirmation, and extends nothing.
const noLease = -0x6e6f6e65
