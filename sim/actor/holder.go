package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// leaseGroup is the group of the keys that holders attach to leases.
const leaseGroup = "l"

// addHolders adds clients that hold leases: they attach keys, move them from one lease to another, renew for a while, and then let the
// lease end or end it.
func addHolders(r *Actors) {
	for i := range r.Setup.Holders {
		addHolder(r, i)
	}
	if prng.New(r.Setup.Seed, "namesakes").Permille(150) {
		addNamesakes(r)
		addHeirs(r)
	}
}

func addHolder(r *Actors, i int) {
	h := &holder{Session: r.AddSession(fmt.Sprintf("holder %d", i), client.SessionIDs+i)}
	h.begin()
}

type holder struct {
	*client.Session
	values int
}

func (h *holder) begin() {
	h.Run.World.After(h.Chance.Duration(0, 4*time.Second), world.Client, func() {
		if h.Run.Ended() || h.Run.HistoryFull() {
			return
		}
		if h.Chance.Permille(300) {
			h.Client.Move()
		}
		h.Open(func(ok bool) {
			if !ok {
				h.Client.Move()
				h.begin()
				return
			}
			if h.Run.Setup.LongLeases && h.Chance.Permille(600) {
				h.Abandon() // an unanswered renewal leaves open for long when the lease has to end
			}
			h.use(h.Chance.Intn(4))
		})
	})
}

// use attaches keys to the lease, some more times, and then lets it go.
func (h *holder) use(more int) {
	h.Run.World.After(h.Chance.Duration(0, 2*time.Second), world.Client, func() {
		switch {
		case more > 0 && !h.Gone && !h.Run.Ended():
			h.values++
			if h.Chance.Permille(300) {
				h.Look()
			}
			key := fmt.Appendf(nil, "%s/%d", leaseGroup, h.Chance.Intn(4))
			put := &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "holder %d.%d", h.Client.ID, h.values), Lease: h.Lease.ID, PrevKv: h.Chance.Permille(300)}
			if h.Chance.Permille(150) {
				put.Lease = 0 // away from whatever lease it was on
			}
			h.Ask(leaseGroup, put, func(int, bool) { h.use(more - 1) })
		case h.Gone || h.Run.Ended() || h.Chance.Permille(600):
			// Kept for a while, and then for no longer.
			h.Run.World.After(h.Chance.Duration(0, 20*time.Second), world.Client, func() {
				h.Abandon()
				h.begin()
			})
		default:
			h.Revoke(h.begin)
		}
	})
}
