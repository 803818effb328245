package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// heirs are two clients that pass the id of a long lease to each other, about when its first
// checkpoint is due. One revokes it, and the other asks for the id without waiting for that. So the
// log has the next lease before the leader has applied the end of the last one.
type heirs struct {
	holder, next *client.Session
	lease        int64
}

func addHeirs(r *Actors) {
	if r.Setup.Node.LeaseCheckpointInterval > time.Minute {
		return // the run is over before
	}
	heir := func(i int) *client.Session { return r.AddSession(fmt.Sprintf("heir %d", i), client.SessionIDs+210+i) }
	for i := range 3 {
		h := &heirs{heir(2 * i), heir(2*i + 1), 78 + int64(i)}
		r.World.After(h.next.Chance.Duration(0, time.Second), world.Client, func() { h.pass(false) })
	}
}

// pass has the next one ask for the id. Where the holder has it, that one revokes it.
func (h *heirs) pass(held bool) {
	r, chance := h.next.Run, h.next.Chance
	if r.Ended() || r.HistoryFull() {
		return
	}
	interval := r.Setup.Node.LeaseCheckpointInterval
	var granted bool
	var due int64 // the checkpoint of the new lease
	waits := 1
	goOn := func() {
		if waits--; waits > 0 {
			return
		}
		wait := chance.Duration(0, 800*time.Millisecond)
		if granted {
			h.holder, h.next = h.next, h.holder
			h.next.Client.At = h.holder.Client.At // so both requests take the same way
			wait = time.Duration(max(0, due-r.Now()))
		} else {
			h.next.Client.Move()
		}
		r.World.After(wait, world.Client, func() { h.pass(granted) })
	}
	if held {
		waits++
		h.holder.Revoke(goOn)
	}
	r.World.After(chance.Duration(0, 5*time.Millisecond), world.Client, func() {
		asked, ttl := r.Now(), int64(interval/time.Second)+chance.Between(2, 6)
		h.next.Grant(&pb.LeaseGrantRequest{ID: h.lease, TTL: ttl}, func(ok bool) {
			h.next.Abandon() // a renewal would put the checkpoint off
			granted, due = ok, asked+int64(interval+chance.Duration(0, r.Setup.Node.TickInterval))
			goOn()
		})
	})
}
