package peer

import (
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
)

// Heartbeats counts late ones. A leader sends one round of heartbeats a tick. Late ones let followers think of an election.
type Heartbeats struct {
	env *core.Env
	core.NopTask
	last port.Instant // when the last round left; 0: this member did not lead then
	late uint64       // see Status.LateHeartbeats
}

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

// NewHeartbeats returns the task that counts late heartbeats.
func NewHeartbeats(c *core.Env) *Heartbeats { return &Heartbeats{env: c} }

// Late counts the heartbeats that left more than two intervals after the previous ones.
func (h *Heartbeats) Late() uint64 { return h.late }
