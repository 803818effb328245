package world

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// NotifyExits makes hosts notice when a peer's process exits: its connections close, and its
// machine refuses new ones. A machine without power stays silent. Without NotifyExits, every exit
// is silent, as if the address vanished with the process.
func (n *Net) NotifyExits() { n.exitRNG = n.w.Stream("ends of processes") }

// maxRedialDelay is the longest time from a lost connection to the next dial.
const maxRedialDelay = 10 * time.Millisecond

// notifyExit notifies the peers that the host's process is exiting.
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
		// Three hops: the close arrives, and a dial makes a round trip.
		l := &n.links[h.index][o.index]
		delay := n.exitRNG.Duration(3*l.conditions.MinDelay, 3*l.conditions.MaxDelay+maxRedialDelay)
		for _, last := range l.lastArrival { // earlier messages arrive first
			delay = max(delay, time.Duration(last-n.w.now)+1)
		}
		o.Do(delay, Refusal, func() {
			if !h.up && !n.Blocked(h, o) && !n.Blocked(o, h) {
				o.member.Gone(port.MemberID(h.id))
			}
		})
	}
}
