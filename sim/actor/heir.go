package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// leaseHandover are two clients that pass the id of a long lease to each other, about when its first
// checkpoint is due. One revokes it, and the other asks for the id without waiting for that. So the
// log has the next lease before the leader has applied the end of the last one.
type leaseHandover struct {
	holder, next *client.Session
	lease        int64
}

func addLeaseHandovers(r *Actors) {
	if r.Setup.Node.LeaseCheckpointInterval > time.Minute {
		return // the run is over before
	}
	newSession := func(i int) *client.Session { return r.AddSession(fmt.Sprintf("heir %d", i), client.SessionIDs+210+i) }
	for i := range 3 {
		h := &leaseHandover{newSession(2 * i), newSession(2*i + 1), 78 + int64(i)}
		r.World.After(h.next.Chance.Duration(0, time.Second), world.Client, func() { h.handOver(false) })
	}
}

// handOver has the next one ask for the id. Where the holder has it, that one revokes it.
func (h *leaseHandover) handOver(held bool) {
	r, rng := h.next.Run, h.next.Chance
	if r.Ended() || r.HistoryFull() {
		return
	}
	interval := r.Setup.Node.LeaseCheckpointInterval
	var granted bool
	var due int64 // the checkpoint of the new lease
	pending := 1
	finish := func() {
		if pending--; pending > 0 {
			return
		}
		wait := rng.Duration(0, 800*time.Millisecond)
		if granted {
			h.holder, h.next = h.next, h.holder
			h.next.Client.At = h.holder.Client.At // so both requests take the same way
			wait = time.Duration(max(0, due-r.Now()))
		} else {
			h.next.Client.Move()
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
			h.next.Abandon() // a renewal would put the checkpoint off
			granted, due = ok, requestedAt+int64(interval+rng.Duration(0, r.Setup.Node.TickInterval))
			finish()
		})
	})
}
