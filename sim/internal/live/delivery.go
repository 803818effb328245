package live

import "github.com/detcd/detcd/sim/world"

// A response enters the timeline when it reaches the client, not when the member sends it. An event
// that the client has not seen yet explains many stale reads.

// receipt is the timeline's line for a response that is on its way.
type receipt struct {
	kind EventKind
	text string
}

// toClient sends the member's output, which completes the responses of the receipts.
func (n *conn) toClient(data []byte, receipts []receipt) {
	c := n.host.cluster
	emit := func(remark string) {
		for _, r := range receipts {
			c.emit(r.kind, "%s%s", r.text, remark)
		}
	}
	const lost = " (never delivered: the connection broke)"
	if n.broken {
		emit(lost)
		return
	}
	remark := ""
	n.transmit(&n.lastToClient, data, func() {
		if n.err != nil || n.aborted {
			emit(lost)
			return
		}
		emit(remark)
		n.received.Write(data)
		n.readable.Broadcast()
	})
	if len(receipts) == 0 {
		return
	}
	c.sim.World.At(n.lastToClient, world.Client, func() {
		if n.host.partitioned {
			emit(" (not delivered: held by the partition)")
			remark = " (delivered after the partition)"
		}
	})
}
