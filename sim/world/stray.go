package world

import (
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// strayState are copies of messages that come once more, long after, in whatever run their sender and their receiver are then. In production a connection belongs to one run of
// both, and to the two that have greeted each other. So little of this can happen there. Members claim to bear it all the same.
type strayState struct {
	rng         *prng.Source
	permille    int
	maxDelay    time.Duration
	mayMisroute func(payload []byte) bool
	generation  uint32 // counts how often this has ended: what went astray before does not come any more
}

// shortStrayDelay is the longest time that half of them are under way.
const shortStrayDelay = 100 * time.Millisecond

// Stray has so many of a thousand messages come once more, up to most later. Those of which anyone says so may come to another member than the one that they
// were for. With 0 none does, and those under way are lost.
func (n *Net) Stray(permille int, maxDelay time.Duration, mayMisroute func(payload []byte) bool) {
	s := &n.strays
	s.permille, s.maxDelay, s.mayMisroute = permille, maxDelay, mayMisroute
	if permille == 0 {
		s.generation++
	}
}

// maybeSendStray has a copy of some messages go astray.
func (n *Net) maybeSendStray(e event) {
	s := &n.strays
	if !s.rng.Permille(s.permille) {
		return
	}
	wait, misroute, other := s.rng.Duration(0, s.maxDelay), s.rng.Permille(500), n.w.hosts[s.rng.Intn(len(n.w.hosts))]
	if s.rng.Permille(500) {
		wait = s.rng.Duration(0, shortStrayDelay) // in time to be taken for what the other member waits for
	}
	if misroute && other.id != e.from && s.mayMisroute(e.payload) {
		e.host = other
	}
	e.stray, e.conn = true, s.generation
	n.w.Counts.Strays++
	n.w.schedule(n.w.now+int64(wait), e)
}
