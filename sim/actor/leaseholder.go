package actor

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// leaseGroup is the group of the keys that lease holders attach.
const leaseGroup = "l"

// addLeaseHolders adds clients that attach keys to leases, move keys between leases, renew for a
// while, and then revoke or abandon the lease.
func addLeaseHolders(a *Actors) {
	for i := range a.Setup.Holders {
		addLeaseHolder(a, i)
	}
	if prng.New(a.Setup.Seed, "namesakes").Permille(150) {
		addLeaseIDContenders(a)
		addLeaseHandovers(a)
	}
}

func addLeaseHolder(a *Actors, i int) {
	h := &leaseHolder{Session: a.AddSession(fmt.Sprintf("holder %d", i), client.SessionIDs+i)}
	h.start()
}

type leaseHolder struct {
	*client.Session
	valueCount int
}

func (h *leaseHolder) start() {
	h.Run.Pause(h.Rand.Duration(0, 4*time.Second), func() {
		if h.Run.Ended() || h.Run.HistoryFull() {
			return
		}
		if h.Rand.Permille(300) {
			h.Client.SwitchEndpoint()
		}
		h.Open(func(ok bool) {
			if !ok {
				h.Client.SwitchEndpoint()
				h.start()
				return
			}
			if h.Run.Setup.LongLeases && h.Rand.Permille(600) {
				h.Abandon() // an unanswered renewal leaves the expiry time uncertain for long
			}
			h.attachKeys(h.Rand.Intn(4))
		})
	})
}

// attachKeys puts the remaining keys, and then abandons or revokes the lease.
func (h *leaseHolder) attachKeys(remaining int) {
	h.Run.World.After(h.Rand.Duration(0, 2*time.Second), world.Client, func() {
		switch {
		case remaining > 0 && !h.Gone && !h.Run.Ended():
			h.valueCount++
			if h.Rand.Permille(300) {
				h.TimeToLive()
			}
			key := fmt.Appendf(nil, "%s/%d", leaseGroup, h.Rand.Intn(4))
			put := &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "holder %d.%d", h.Client.ID, h.valueCount), Lease: h.Lease.ID, PrevKv: h.Rand.Permille(300)}
			if h.Rand.Permille(150) {
				put.Lease = 0 // detach the key
			}
			h.Ask(put, func(int, bool) { h.attachKeys(remaining - 1) })
		case h.Gone || h.Run.Ended() || h.Rand.Permille(600):
			// Keep the lease for a while, and then let it expire.
			h.Run.Pause(h.Rand.Duration(0, 20*time.Second), func() {
				h.Abandon()
				h.start()
			})
		default:
			h.Revoke(h.start)
		}
	})
}
