package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// leaseHandover is two clients that pass a long lease's id back and forth, around the time of its
// first checkpoint. One revokes it while the other requests the id. The Raft log thus has the new
// grant before the leader has applied the revocation.
type leaseHandover struct {
	holder, next *client.Session
	lease        int64
}

func addLeaseHandovers(a *Actors) {
	if a.Setup.Node.LeaseCheckpointInterval > time.Minute {
		return // the run ends before a checkpoint
	}
	newSession := func(i int) *client.Session { return a.AddSession(fmt.Sprintf("heir %d", i), client.SessionIDs+210+i) }
	for i := range 3 {
		h := &leaseHandover{newSession(2 * i), newSession(2*i + 1), 78 + int64(i)}
		a.World.After(h.next.Rand.Duration(0, time.Second), world.Client, func() { h.handOver(false) })
	}
}

// handOver makes next request the id. If held, holder revokes it concurrently.
func (h *leaseHandover) handOver(held bool) {
	r, rng := h.next.Run, h.next.Rand
	if r.Ended() || r.HistoryFull() {
		return
	}
	interval := r.Setup.Node.LeaseCheckpointInterval
	var granted bool
	var due int64 // when the new lease's checkpoint is due
	pending := 1
	finish := func() {
		pending--
		if pending > 0 {
			return
		}
		wait := rng.Duration(0, 800*time.Millisecond)
		if granted {
			h.holder, h.next = h.next, h.holder
			h.next.Client.At = h.holder.Client.At // so both requests take the same route
			wait = time.Duration(max(0, due-r.Now()))
		} else {
			h.next.Client.SwitchEndpoint()
		}
		r.World.After(wait, world.Client, func() { h.handOver(granted) })
	}
	if held {
		pending++
		h.holder.Revoke(finish)
	}
	r.World.After(rng.Duration(0, 5*time.Millisecond), world.Client, func() {
		requestedAt, ttl := r.Now(), int64(interval/time.Second)+rng.Between(2, 6)
		h.next.Grant(&pb.LeaseGrantRequest{ID: h.lease, TTL: ttl}, func(ok bool) {
			h.next.Abandon() // a renewal would postpone the checkpoint
			granted, due = ok, requestedAt+int64(interval+rng.Duration(0, r.Setup.Node.TickInterval))
			finish()
		})
	})
}
