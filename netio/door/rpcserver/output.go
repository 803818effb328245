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
	// initialOutputSize is what a connection's own begins with, and maxOwnOutputSize how far it is to grow.
	initialOutputSize, maxOwnOutputSize = 1 << 10, 8 << 10
	sharedOutputSize                    = frontend.WideOutput
)

var sharedOutputs = sync.Pool{New: func() any { return new([sharedOutputSize]byte) }}

// Grow implements http2.Grower. The connection is locked.
func (c *conn) Grow(b []byte, n int) []byte {
	switch need := len(b) + n; {
	case need <= maxOwnOutputSize || need > sharedOutputSize:
		return b
	case !c.front.Wide():
		return append(make([]byte, 0, max(need, 2*maxOwnOutputSize)), b...)
	}
	shared := append(sharedOutputs.Get().(*[sharedOutputSize]byte)[:0], b...)
	c.recycleBuffer(b)
	return shared
}

// recycleBuffer takes a buffer back whose content is not needed any more. The connection is locked.
func (c *conn) recycleBuffer(b []byte) {
	switch {
	case cap(b) == sharedOutputSize:
		sharedOutputs.Put((*[sharedOutputSize]byte)(b[:sharedOutputSize]))
	case cap(b) > cap(c.spare) && cap(b) <= 2*maxOwnOutputSize:
		c.spare = b[:0]
	}
}
