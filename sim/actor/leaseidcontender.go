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
func addLeaseIDContenders(a *Actors) {
	for i := range 3 {
		contender := &leaseIDContender{Session: a.AddSession(fmt.Sprintf("namesake %d", i), client.SessionIDs+200+i)}
		contender.Name = 77
		contender.start(time.Second)
	}
}

type leaseIDContender struct{ *client.Session }

func (c *leaseIDContender) start(maxDelay time.Duration) {
	c.Run.World.After(c.Rand.Duration(0, maxDelay), world.Client, func() {
		if c.Run.Ended() || c.Run.HistoryFull() {
			return
		}
		requestedAt := c.Run.Now()
		c.Open(func(ok bool) {
			if !ok {
				if c.Rand.Permille(100) {
					c.Client.SwitchEndpoint()
				}
				c.start(800 * time.Millisecond)
				return
			}
			c.Abandon()
			untilExpiry := requestedAt + c.Lease.TTL*int64(time.Second) - c.Run.Now()
			wait := max(0, untilExpiry-int64(c.Rand.Duration(0, 300*time.Millisecond)))
			c.Run.World.After(time.Duration(wait), world.Client, func() {
				c.Revoke(func() { c.start(300 * time.Millisecond) })
			})
		})
	})
}
