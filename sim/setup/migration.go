package setup

import (
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// pickMigration makes some runs end with a migration to a shadow, and draws the shadow's limits.
func (c *Setup) pickMigration() {
	c.Moves = prng.New(c.Seed, "moves").Permille(120)
	if !c.Moves {
		return
	}
	b, l := &limitScaler{seed: c.Seed, scaleRate: 750}, &c.Node.Limits
	scale(b, "follow interval", &l.FollowInterval, 100*time.Millisecond, time.Second)
	scale(b, "follow bytes", &l.FollowBytes, 1, 2<<10)
	scale(b, "follow compare", &c.Node.FollowCompare, time.Second, 20*time.Second)
	scale(b, "follow backlog", &l.FollowBacklog, 20, 300)
	c.Scaled = append(c.Scaled, b.descriptions...)
}
