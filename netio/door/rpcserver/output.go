package rpcserver

import (
	"sync"

	"github.com/detcd/detcd/node/frontend"
)

// A connection has two buffers for its output: one is filled while the other is written. Its own
// are small. For much output it borrows a wide one until that is written. So a hundred busy watch
// streams share a few buffers, which stay in the processor's cache. Wide buffers are charged to the
// budget. Without room there, a connection writes less at a time.

// Sizes of such buffers, in bytes.
const (
	// littleOutput is what a connection's own begins with, and ownOutput how far it is to grow.
	littleOutput, ownOutput = 1 << 10, 8 << 10
	wideOutput              = frontend.WideOutput
)

var wideOutputs = sync.Pool{New: func() any { return new([wideOutput]byte) }}

// Grow implements http2.Grower. The connection is locked.
func (c *conn) Grow(b []byte, n int) []byte {
	switch need := len(b) + n; {
	case need <= ownOutput || need > wideOutput:
		return b
	case !c.front.Wide():
		return append(make([]byte, 0, max(need, 2*ownOutput)), b...)
	}
	wide := append(wideOutputs.Get().(*[wideOutput]byte)[:0], b...)
	c.reuse(b)
	return wide
}

// reuse takes a buffer back whose content is not needed any more. The connection is locked.
func (c *conn) reuse(b []byte) {
	switch {
	case cap(b) == wideOutput:
		wideOutputs.Put((*[wideOutput]byte)(b[:wideOutput]))
	case cap(b) > cap(c.spare) && cap(b) <= 2*ownOutput:
		c.spare = b[:0]
	}
}
