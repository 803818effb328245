package setup

import (
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// pickMigration makes some runs end with a migration to a shadow, and draws the shadow's limits.
func (se *Setup) pickMigration() {
	se.Migration = prng.New(se.Seed, "moves").Permille(120) && se.Kind == ""
	if !se.Migration {
		return
	}
	scaler, l := &limitScaler{seed: se.Seed, scaleRate: 750}, &se.Node.Limits
	scale(scaler, "follow interval", &l.FollowInterval, 100*time.Millisecond, time.Second)
	scale(scaler, "follow bytes", &l.FollowBytes, 1, 2<<10)
	scale(scaler, "follow compare", &se.Node.FollowCompare, time.Second, 20*time.Second)
	scale(scaler, "follow backlog", &l.FollowBacklog, 20, 300)
	se.Scaled = append(se.Scaled, scaler.descriptions...)
}
