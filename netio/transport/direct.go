package transport

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/frame"
)

// maxDirectBytes is the size limit of a message for sendDirectly.
const maxDirectBytes = 16 << 10

// sendDirectly writes a message on the calling goroutine, and reports whether it did. This saves a
// wakeup; for a lone request, only disk I/O costs more than wakeups. It writes only while the
// writer sleeps, when nothing is queued. It never blocks: the writer sends any bytes that the
// kernel does not accept. p.mu must be held.
func (p *peer) sendDirectly(class port.Class, payload []byte) bool {
	if !p.sleeping || p.writeDirect == nil || len(payload) > maxDirectBytes {
		return false
	}
	f, _ := frame.Cut(class, payload, 0) // maxDirectBytes fits in one frame
	p.scratch = f.Append(p.scratch[:0])
	defer mark.Recycle(p.scratch)
	n, err := p.writeDirect(p.scratch)
	if err != nil {
		// The message is lost with the connection.
		p.writeDirect = nil
		_ = p.out.Close()
		return true
	}
	p.stats.sentBytes.Add(uint64(n))
	p.stats.sentMessages.Add(1)
	if n < len(p.scratch) {
		p.unwritten = append([]byte(nil), p.scratch[n:]...)
		p.sleeping = false
		p.wake <- struct{}{}
	}
	return true
}

// appendPending appends the rest of a partial direct write, and then the pending pong.
func (p *peer) appendPending(c *connection, b []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	b = append(append(b, p.unwritten...), c.pendingPong...)
	p.unwritten = nil
	c.pendingPong = nil
	return b
}
