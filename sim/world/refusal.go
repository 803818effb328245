package world

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// TellOfEnds has hosts notice when another one's process ends: its connections are closed, and its machine refuses whoever dials. A machine that has lost its power
// refuses nobody, and so does, without TellOfEnds, any host: as where an address goes with its process.
func (n *Net) TellOfEnds() { n.exitRNG = n.w.Stream("ends of processes") }

// maxRedialDelay is the longest pause between the loss of a connection and the next attempt to dial.
const maxRedialDelay = 10 * time.Millisecond

// notifyExit tells all that the host's process ends now.
func (n *Net) notifyExit(h *Host) {
	if n.ways != nil {
		n.ways.closeHostConns(h)
		return
	}
	if n.exitRNG == nil || h.member == nil {
		return
	}
	for _, o := range n.w.hosts {
		if o == h || !o.up || !o.knows(h.id) {
			continue
		}
		// The end of the connection comes, and an attempt to dial goes there and back.
		l := &n.links[h.index][o.index]
		delay := n.exitRNG.Duration(3*l.weather.DelayLeast, 3*l.weather.DelayMost+maxRedialDelay)
		for _, last := range l.lastArrival { // what was sent before comes first
			delay = max(delay, time.Duration(last-n.w.now)+1)
		}
		o.Do(delay, Refusal, func() {
			if !h.up && !n.Blocked(h, o) && !n.Blocked(o, h) {
				o.member.Gone(port.MemberID(h.id))
			}
		})
	}
}
