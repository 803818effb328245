package world

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/frame"
	"github.com/detcd/detcd/node/port"
)

// applyNoise says whether a message arrives that goes over a noisy link: some messages have bits flipped on their way. These go through the frames in which production
// sends them. What the reader of the frames takes for a message arrives, right or wrong. A reader that finds damage ends the connection: the message is lost, and
// so is what is under way behind it.
func (n *Net) applyNoise(e *event, class port.Class, at int64) bool {
	from, to := n.byID[e.from].index, e.host.index
	if !n.noiseRNG.Permille(n.links[from][to].corruptionRate) {
		return true
	}
	var wire []byte
	for next, last := 0, false; !last; {
		var f frame.Frame
		f, next = frame.Cut(class, e.payload, next)
		wire, last = f.Append(wire), f.Flags&frame.Last != 0
	}
	for range 1 + n.noiseRNG.Weighted([]int{6, 2, 1}) {
		wire[n.noiseRNG.Intn(len(wire))] ^= 1 << n.noiseRNG.Intn(8)
	}
	n.w.Counts.Garbled++
	if f, err := frame.NewReader(bytes.NewReader(wire)).Next(); err == nil && f.Kind == frame.Data {
		e.payload, e.sum = f.Payload, xxhash.Sum64(f.Payload)
		return true
	}
	n.w.Counts.Lost++
	conn := e.conn
	n.w.schedule(at, event{kind: Fault, fn: func() {
		if n.ways != nil {
			n.ways.resetConn(conn)
			return
		}
		n.links[from][to].connEpoch++
	}})
	return false
}
