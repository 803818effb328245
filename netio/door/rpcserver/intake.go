package rpcserver

import (
	"sync"

	"github.com/detcd/detcd/node/frontend"
)

// readBufferSize is how much is read at a time: one call of the system brings many small requests.
const readBufferSize = 64 << 10

// readBuffer is what one read needs. Connections on which nothing comes have none.
type readBuffer struct {
	buf   [readBufferSize]byte
	batch frontend.Batch
}

// readBufferPool keeps some intakes for use again. A sync.Pool would lose them whenever garbage is collected,
// which a small process does often, and each new one has to be cleared.
type readBufferPool struct {
	mu   sync.Mutex
	free []*readBuffer
}

var readBuffers readBufferPool

// maxFreeReadBuffers bounds the memory that is kept.
const maxFreeReadBuffers = 16

func (p *readBufferPool) get() *readBuffer {
	p.mu.Lock()
	if n := len(p.free); n > 0 {
		rb := p.free[n-1]
		p.free[n-1] = nil
		p.free = p.free[:n-1]
		p.mu.Unlock()
		return rb
	}
	p.mu.Unlock() // an allocation may have to help the collector
	return new(readBuffer)
}

func (p *readBufferPool) put(rb *readBuffer) {
	clear(rb.batch.Streams)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) < maxFreeReadBuffers {
		p.free = append(p.free, rb)
	}
}
