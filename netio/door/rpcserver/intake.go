package rpcserver

import (
	"sync"

	"github.com/detcd/detcd/node/frontend"
)

// readBytes is how much is read at a time: one call of the system brings many small requests.
const readBytes = 64 << 10

// intake is what one read needs. Connections on which nothing comes have none.
type intake struct {
	buf [readBytes]byte
	in  frontend.Batch
}

// intakePool keeps some intakes for use again. A sync.Pool would lose them whenever garbage is collected,
// which a small process does often, and each new one has to be cleared.
type intakePool struct {
	mu    sync.Mutex
	spare []*intake
}

var intakes intakePool

// keptIntakes bounds the memory that is kept.
const keptIntakes = 16

func (p *intakePool) get() *intake {
	p.mu.Lock()
	if n := len(p.spare); n > 0 {
		i := p.spare[n-1]
		p.spare[n-1] = nil
		p.spare = p.spare[:n-1]
		p.mu.Unlock()
		return i
	}
	p.mu.Unlock() // an allocation may have to help the collector
	return new(intake)
}

func (p *intakePool) put(i *intake) {
	clear(i.in.Streams)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.spare) < keptIntakes {
		p.spare = append(p.spare, i)
	}
}
