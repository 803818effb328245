package actor

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// addLeaseIDContenders adds clients that all want a lease with the same id. One of them has it, and revokes it about when it would end by itself; another
// one is granted the id right after that. What was meant for the first lease, such as its end, must not befall the second.
func addLeaseIDContenders(r *Actors) {
	for i := range 3 {
		n := &leaseIDContender{Session: r.AddSession(fmt.Sprintf("namesake %d", i), client.SessionIDs+200+i)}
		n.Name = 77
		n.start(time.Second)
	}
}

type leaseIDContender struct{ *client.Session }

func (n *leaseIDContender) start(maxDelay time.Duration) {
	n.Run.World.After(n.Chance.Duration(0, maxDelay), world.Client, func() {
		if n.Run.Ended() || n.Run.HistoryFull() {
			return
		}
		requestedAt := n.Run.Now()
		n.Open(func(ok bool) {
			if !ok {
				if n.Chance.Permille(100) {
					n.Client.Move()
				}
				n.start(800 * time.Millisecond)
				return
			}
			n.Abandon()
			untilExpiry := requestedAt + n.Lease.TTL*int64(time.Second) - n.Run.Now()
			wait := max(0, untilExpiry-int64(n.Chance.Duration(0, 300*time.Millisecond)))
			n.Run.World.After(time.Duration(wait), world.Client, func() {
				n.Revoke(func() { n.start(300 * time.Millisecond) })
			})
		})
	})
}
