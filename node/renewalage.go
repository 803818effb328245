package node

import (
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// renewalAge times the last renewal of a shadow's promotion, for display only. The leader enforces
// the deadline (package shadow), but an operator may query any member.
type renewalAge struct {
	core.NopTask
	env      *core.Env
	renewals uint64
	since    port.Instant
	age      time.Duration
}

// BeginTerm restarts the clock, as a new leader restarts the deadline.
func (r *renewalAge) BeginTerm(uint64) { r.since = r.env.Now() }

// Tick implements core.Task.
func (r *renewalAge) Tick(now port.Instant) {
	f := r.env.Machine().Following()
	if !f.Phase.Promoting() || f.Promotion.Renewals != r.renewals {
		r.renewals = f.Promotion.Renewals
		r.since = now
	}
	r.age = now.Sub(r.since)
}
