package rpcserver

import "sync"

// A connection has two buffers for its output: one is filled while the other is written. Its own
// are small. For much output it borrows a wide one until that is written. So a hundred busy watch
// streams share a few buffers, which stay in the processor's cache.

// Sizes of such buffers, in bytes.
const (
	// littleOutput is what a connection's own begins with, and ownOutput how far it is to grow.
	littleOutput, ownOutput = 1 << 10, 8 << 10
	// wideOutput has room for the default of http2.Config.MaxOutput, and for a frame that passes it.
	wideOutput = 288 << 10
)

var wideOutputs = sync.Pool{New: func() any { return new([wideOutput]byte) }}

// Grow implements http2.Grower. The connection is locked.
func (c *conn) Grow(b []byte, n int) []byte {
	if need := len(b) + n; need <= ownOutput || need > wideOutput {
		return b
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
