package apiserver

import (
	"sync"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/frontend"
)

// A connection has two output buffers: one is filled while the other is written. Its own are small.
// For large output it borrows a shared buffer until that is written. So a hundred busy watch
// streams use a few buffers, which stay in the CPU cache. Shared buffers are charged to the budget.
// If that is exhausted, a connection writes less at a time.

// Output buffer sizes, in bytes.
const (
	// The initial and the usual maximum size of a connection's own buffers.
	initialOutputSize, maxOwnOutputSize = 1 << 10, 8 << 10
	sharedOutputSize                    = frontend.LargeOutputBytes
)

var sharedOutputs = sync.Pool{New: func() any { return new([sharedOutputSize]byte) }}

// Grow implements http2.Grower. The caller holds the lock.
func (c *conn) Grow(b []byte, n int) []byte {
	switch need := len(b) + n; {
	case need <= maxOwnOutputSize || need > sharedOutputSize:
		return b
	case !c.front.HasLargeBuffers():
		return append(make([]byte, 0, max(need, 2*maxOwnOutputSize)), b...)
	}
	shared := append(sharedOutputs.Get().(*[sharedOutputSize]byte)[:0], b...)
	c.recycleBuffer(b)
	return shared
}

// recycleBuffer keeps a used buffer for reuse. The caller holds the lock.
func (c *conn) recycleBuffer(b []byte) {
	mark.Recycle(b)
	switch {
	case cap(b) == sharedOutputSize:
		sharedOutputs.Put((*[sharedOutputSize]byte)(b[:sharedOutputSize]))
	case cap(b) > cap(c.nextOutput) && cap(b) <= 2*maxOwnOutputSize:
		c.nextOutput = b[:0]
	}
}
