package world

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/frame"
)

// applyNoise may flip bits of a message, and reports whether the message still arrives. The bits
// flip in production's frames, and any payload that the frame reader accepts is delivered, even a
// wrong one. If the reader detects the damage, it resets the connection, which drops this message
// and those behind it.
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
