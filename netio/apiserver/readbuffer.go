package apiserver

import (
	"sync"

	"github.com/detcd/detcd/node/api/frontend"
)

// readBufferSize lets one system call read many small requests.
const readBufferSize = 64 << 10

// readBuffer is the memory for one read. Idle connections have none.
type readBuffer struct {
	buf   [readBufferSize]byte
	batch frontend.Batch
}

// readBufferPool is a free list. A sync.Pool would lose its buffers at each GC, which is frequent
// in a small process, and each new one must be zeroed.
type readBufferPool struct {
	mu   sync.Mutex
	free []*readBuffer
}

var readBuffers readBufferPool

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
	p.mu.Unlock() // an allocation may have to assist the GC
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
