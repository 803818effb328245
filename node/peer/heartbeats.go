package peer

import (
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Heartbeats is the task that counts a leader's late heartbeats. A leader sends one round of
// heartbeats per tick. Late rounds may cause followers to start an election.
type Heartbeats struct {
	core.NopTask
	env  *core.Env
	last port.Instant // the time of the last tick, or 0 if this member did not lead then
	late uint64
}

// NewHeartbeats returns the task that counts late heartbeats.
func NewHeartbeats(env *core.Env) *Heartbeats { return &Heartbeats{env: env} }

// Tick implements core.Task.
func (h *Heartbeats) Tick(now port.Instant) {
	if h.env.Role() != core.Leader {
		h.last = 0
		return
	}
	if h.last != 0 && now.Sub(h.last) > 2*h.env.Config().TickInterval {
		h.late++
	}
	h.last = now
}

// Late counts the heartbeats that were sent more than two intervals after the previous ones.
func (h *Heartbeats) Late() uint64 { return h.late }
