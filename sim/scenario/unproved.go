package scenario

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// Unproved has a leader fail to prove that it leads, for a renewal through each member, and lead
// on. Its log stalls for a moment, and its word to a successor is lost. All is well after that, so
// each renewal must be answered. In trouble, one that was forgotten would just time out like many
// others.
func Unproved(r *Run) {
	election, tick := r.Setup.ElectionTimeout(), r.Setup.Node.TickInterval
	if r.Failure != nil || len(r.Voters()) < 3 || r.Setup.RequestTimeout() < 2*election ||
		!r.World.Stream("unproved").Permille(300) {
		return
	}
	defer setWeather(r, quickWeather(r))()
	pace(r, 10)
	defer pace(r, 100)
	if !settles(r) {
		return
	}
	l, c, leaders := r.Leader(), r.Clients.Add(), r.Counts.Leaders
	if c.At = l; !r.Clients.Introduce(c) {
		return
	}
	stays := true
	r.On.Sending.Add(func(m cluster.Message) bool {
		return stays && check.RaftOf(m.Payload, raftpb.MsgTimeoutNow) != nil
	})
	r.Story.Highlight("leader %s's WAL hangs during lease renewals", l.Name)
	l.Host.Hang(slices.Index(cluster.Lanes, "WALLane"))
	c.Done = func(bool) {}
	c.Send(&pb.DeleteRangeRequest{Key: []byte("a/unproved")}, "a")
	r.Advance(r.World.Now()+election+3*tick, nil)
	left := 0
	for _, s := range r.Voters() {
		p := s.Process
		renewed := func(_ int64, err error) {
			if left--; err != nil && r.Counts.Leaders == leaders {
				r.Failf("a renewal is tried again whose proof has failed",
					"%s has led all the time, and its log works again, but %s says: %v", l.Name, s.Name, err)
			}
		}
		left++
		s.Host.Do(0, world.Request, func() { p.Member.Renew(noLease, renewed) })
	}
	r.Advance(r.World.Now()+tick, nil)
	r.Story.Say("the log of %s works again", l.Name)
	l.Host.Unhang()
	if !r.Advance(r.World.Now()+r.Setup.RequestTimeout()+election,
		func() bool { return left == 0 }) {
		r.Failf(client.PromiseAnswered, "%d renewals have no answer whose proof %s has failed",
			left, l.Name)
	}
	stays = false
	Recover(r, "after a leader's log has stalled")
}

// noLease is an id that no lease has. Its renewal needs the same proof, and prolongs nothing.
const noLease = -0x6e6f6e65
