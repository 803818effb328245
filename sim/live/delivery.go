package live

import (
	"github.com/detcd/detcd/sim/world"
)

// A response enters the timeline when it reaches the client, not when the member sends it. An event
// that the client has not seen yet explains many stale reads.

// toClient sends the member's output, which completes some responses. receipts are their events.
func (co *conn) toClient(data []byte, receipts []Event) {
	c := co.host.cluster
	const undelivered = " (never delivered: the connection broke)"
	const held = " (not delivered: held by the partition)"
	emit := func(suffix string) {
		for _, r := range receipts {
			r.Text += suffix
			if suffix == held {
				r.Key = "" // a second event follows
			} else if suffix != "" && r.Kind == CallEvent {
				r.Unacknowledged = r.Key != ""
			}
			c.observe(r)
		}
	}
	if co.broken {
		emit(undelivered)
		return
	}
	suffix := ""
	co.transmit(&co.lastToClient, data, func() {
		if co.err != nil || co.aborted {
			emit(undelivered)
			return
		}
		emit(suffix)
		co.received.Write(data)
		co.readable.Broadcast()
	})
	if len(receipts) == 0 {
		return
	}
	c.sim.World.At(co.lastToClient, world.Client, func() {
		if co.host.partitioned {
			emit(held)
			suffix = " (delivered after the partition)"
		}
	})
}
