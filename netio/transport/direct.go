package transport

import (
	"github.com/detcd/detcd/node/frame"
	"github.com/detcd/detcd/node/port"
)

// maxDirectBytes bounds a message that the sender itself writes to the connection.
const maxDirectBytes = 16 << 10

// sendDirectly writes a message from the goroutine that sends it, and so wakes no other goroutine. On the way of a lone request through a cluster,
// such wake-ups cost more than anything but the disks. It writes only while the writer sleeps, when nothing is queued. It never waits: what the
// kernel does not take at once is left to the writer. It reports whether the message is on its way. p.mu is held.
func (p *peer) sendDirectly(class port.Class, payload []byte) bool {
	if !p.sleeping || p.writeDirect == nil || len(payload) > maxDirectBytes {
		return false
	}
	f, _ := frame.Cut(class, payload, 0) // one is enough: maxDirectBytes is less than a frame holds
	p.scratch = f.Append(p.scratch[:0])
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

// appendPending appends what a direct write has left over, and then the answers to pings that are due on
// the connection.
func (p *peer) appendPending(c *connection, b []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	b = append(append(b, p.unwritten...), c.pendingPong...)
	p.unwritten, c.pendingPong = nil, nil
	return b
}
