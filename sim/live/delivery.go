package live

import (
	"github.com/detcd/detcd/sim/world"
)

// A response enters the timeline when it reaches the client, not when the member sends it. An event
// that the client has not seen yet explains many stale reads.

// receipt is the timeline's line for a response that is on its way.
type receipt struct {
	kind EventKind
	text string
}

// toClient sends the member's output, which completes the responses of the receipts.
func (co *conn) toClient(data []byte, receipts []receipt) {
	c := co.host.cluster
	emit := func(suffix string) {
		for _, r := range receipts {
			c.emit(r.kind, "%s%s", r.text, suffix)
		}
	}
	const undelivered = " (never delivered: the connection broke)"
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
			emit(" (not delivered: held by the partition)")
			suffix = " (delivered after the partition)"
		}
	})
}
