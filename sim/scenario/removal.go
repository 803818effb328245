package scenario

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/logentry"
)

// RemovedUnderLoad removes a follower at which a client writes, while the leader's messages to it
// are lost for a moment. It must still learn of its removal, and so of each write's outcome.
func RemovedUnderLoad(r *Run) {
	if !r.begin(len(r.Voters()) >= 3 && r.MembersChange() && r.Clients.Damage.HasDiskIDs()) {
		return
	}
	r.AllowChanges()
	if !r.AwaitConvergence() || !awaitStableLeader(r) {
		return
	}
	s := followers(r, r.World.Stream("removed under load"))[0]
	writeUntilRefused(r, s)
	cut := r.Effects.Cut(r.Leader().Host, s.Host)
	member := logentry.MemberInfo{ID: uint64(s.Peer.ID)}
	requestChange(r, logentry.MemberChange{Kind: logentry.Remove, Member: member})
	r.Advance(r.World.Now()+r.Setup.Ticks(2), func() bool { return s.Removed })
	cut.Release()
	removeMember(r, s)
	r.await("the removed member's exit", func() bool { return s.Process == nil })
	Recover(r, "after a follower was removed under load")
}

func writeUntilRefused(r *Run, s *cluster.Replica) {
	c := r.Clients.Add()
	c.At = s
	op := -1
	c.Done = func(ok bool) {
		if op >= 0 && errors.Is(r.Clients.History[op].Err, rpctypes.ErrGRPCStopped) {
			r.Failf("a removed member fails no client", "%s cannot report the outcome of op %d", s.Name, op)
		}
		if !ok || s.Process == nil {
			c.Done = func(bool) {}
			return
		}
		r.World.After(r.Setup.Ticks(1)/4, world.Client, func() {
			c.At = s
			c.Send(&pb.PutRequest{Key: []byte("l/removed"), Value: fmt.Append(nil, c.ID, ".", op)})
			op = c.Op
		})
	}
	c.Done(true)
}
