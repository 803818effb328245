package actor

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
)

// addLeaseIDContenders adds clients that all request the same lease id. The owner revokes it around
// its expiry, and another is granted the id right afterwards. An action meant for the first lease,
// such as its expiry, must not affect the second.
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
