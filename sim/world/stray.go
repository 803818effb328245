package world

import (
	"time"

	"github.com/detcd/detcd/sim/world/prng"
)

// strayState configures strays: late duplicates of messages, which may outlive the sending or
// receiving process. Production nearly excludes them, as a connection ties two processes that have
// done a handshake. Members must still tolerate them.
type strayState struct {
	rng         *prng.Source
	permille    int
	maxDelay    time.Duration
	mayMisroute func(payload []byte) bool
	generation  uint32 // incremented to drop the strays in flight
}

// shortStrayDelay is the maximum delay for half of the strays.
const shortStrayDelay = 100 * time.Millisecond

// Stray duplicates the given permille of messages, with a delay of up to maxDelay. A duplicate that
// mayMisroute accepts may reach the wrong member. A permille of 0 also drops the duplicates in
// flight.
func (n *Net) Stray(permille int, maxDelay time.Duration, mayMisroute func(payload []byte) bool) {
	s := &n.strays
	s.permille = permille
	s.maxDelay = maxDelay
	s.mayMisroute = mayMisroute
	if permille == 0 {
		s.generation++
	}
}

// maybeSendStray may schedule a stray duplicate of a message.
func (n *Net) maybeSendStray(e event) {
	s := &n.strays
	if !s.rng.Permille(s.permille) {
		return
	}
	wait, misroute, other := s.rng.Duration(0, s.maxDelay), s.rng.Permille(500), n.w.hosts[s.rng.Intn(len(n.w.hosts))]
	if s.rng.Permille(500) {
		// Arrive soon enough to be mistaken for an awaited response.
		wait = s.rng.Duration(0, shortStrayDelay)
	}
	if misroute && other.id != e.from && s.mayMisroute(e.payload) {
		e.host = other
	}
	e.stray = true
	e.conn = s.generation
	n.w.Counts.Strays++
	n.w.schedule(n.w.now+int64(wait), e)
}
