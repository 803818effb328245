package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/detcd/detcd/internal/interleave/sync"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/wire/frame"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/statemachine/format"
)

// batchBytes is the size limit of one write, which may be exceeded by minBatchBytes. An urgent
// message waits for at most one such write.
const batchBytes = 128 << 10

// After a write that took slowWrite, the batches start over at minBatchBytes, and double with each
// fast one. On a slow link a full batch would delay heartbeats and renewals by seconds.
const slowWrite, minBatchBytes = 20 * time.Millisecond, 4 << 10

// connection is a peer connection that has completed its handshake.
type connection struct {
	net.Conn
	id         links.Conn
	url        string        // empty for an inbound connection
	formats    format.Range  // format versions that the peer reads
	readerDone chan struct{} // closed when readLoop returns

	// writeMu is held while hasWriter is being set, and while the reader handles a ping.
	writeMu sync.Mutex
	// Guarded by peer.mu. hasWriter is set while writeLoop uses the connection. The reader must not
	// write then, and leaves its pong in pendingPong. redundant is set once another connection has
	// replaced this one.
	hasWriter, redundant, closed bool
	pendingPong                  []byte
}

func newConnection(conn net.Conn, g links.Handshake) *connection {
	return &connection{Conn: conn, formats: g.Formats.Reads, readerDone: make(chan struct{})}
}

// writeLoop writes to the connection that the link has selected, until the peer is stopped.
func (p *peer) writeLoop() {
	defer close(p.writerDone)
	for {
		c := p.acquireConn()
		if c == nil {
			select {
			case <-p.outChanged:
				continue
			case <-p.ctx.Done():
				return
			}
		}
		err := p.write(c)
		p.releaseConn(c)
		switch {
		case err != nil && p.ctx.Err() != nil:
			p.closeGracefully(c, err)
			return
		case err != nil:
			p.closeConn(c, connectionError(err, p.t.config.IdleTimeout))
		}
	}
}

// acquireConn gives writeLoop exclusive write access to p.out. It returns nil if there is none.
func (p *peer) acquireConn() *connection {
	p.mu.Lock()
	c := p.out
	p.mu.Unlock()
	if c == nil {
		return nil
	}
	c.writeMu.Lock() // the reader may be writing a pong
	defer c.writeMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	c.hasWriter = true
	for i := range p.queues {
		p.queues[i].rewind()
	}
	p.unwritten = nil
	if p.out == c {
		p.writeDirect = p.t.newDirectWriter(c.Conn)
	}
	return c
}

// releaseConn ends writeLoop's access to c, and shuts c down if it is redundant.
func (p *peer) releaseConn(c *connection) {
	p.mu.Lock()
	c.hasWriter = false
	c.pendingPong = nil
	redundant := c.redundant
	p.mu.Unlock()
	if halfCloser, ok := c.Conn.(interface{ CloseWrite() error }); redundant && (!ok || halfCloser.CloseWrite() != nil) {
		_ = c.Close()
	}
}

// closeGracefully lets the peer read all written data when the transport closes. Closing a socket
// with unread pongs resets it, and the peer's kernel then discards its unread data (RFC 1122,
// section 4.2.2.13). So this side half-closes, and reads until the peer closes too. Transport.Close
// bounds the wait by closing the connection.
func (p *peer) closeGracefully(c *connection, cause error) {
	halfCloser, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok || p.t.closing.Err() == nil || !errors.Is(cause, p.ctx.Err()) || halfCloser.CloseWrite() != nil {
		_ = c.Close()
		return
	}
	<-c.readerDone
}

// write sends queued messages until the connection fails or the peer is stopped. It returns nil if
// the link selects another connection.
func (p *peer) write(c *connection) error {
	pings := time.NewTicker(p.t.config.PingInterval)
	defer pings.Stop()
	var frames []frame.Frame
	buffer := p.appendPing(make([]byte, 0, batchBytes+frame.HeaderBytes+frame.FragmentBytes))
	limit := batchBytes
	for {
		if len(buffer) > 0 {
			began := time.Now()
			if err := c.SetWriteDeadline(began.Add(p.t.config.WriteTimeout)); err != nil {
				return err
			}
			n, err := writeBatch(c.Conn, buffer)
			p.stats.sentBytes.Add(uint64(n))
			if err == nil && limit < batchBytes {
				err = awaitSent(c.Conn)
			}
			if err != nil {
				return err
			}
			buffer = mark.Recycle(buffer)
			limit = min(2*limit, batchBytes)
			if time.Since(began) > slowWrite {
				limit = minBatchBytes
			}
		}
		buffer = p.appendPending(c, buffer)
		select {
		case <-pings.C: // send pings even if the queues are never empty
			buffer = p.appendPing(buffer)
		default:
		}
		var current bool
		frames, current = p.nextFrames(c, frames[:0], limit, len(buffer) == 0)
		for i := range frames {
			buffer = frames[i].Append(buffer)
			if frames[i].Flags&frame.Last != 0 {
				p.stats.sentMessages.Add(1)
			}
		}
		clear(frames)
		if len(buffer) > 0 {
			continue
		}
		if !current {
			return nil
		}
		ping := false
		select {
		case <-p.wake:
			continue
		case <-p.outChanged:
		case <-pings.C:
			ping = true
		case <-p.ctx.Done():
			p.clearSleeping()
			return p.ctx.Err()
		}
		p.clearSleeping()
		// The rest of a partial direct write must come first.
		if buffer = p.appendPending(c, buffer); ping {
			buffer = p.appendPing(buffer)
		}
	}
}

func (p *peer) appendPing(b []byte) []byte { return appendPing(b, p.t.now()) }

// appendPing appends a ping that carries the time now.
func appendPing(b []byte, now int64) []byte {
	payload := binary.LittleEndian.AppendUint64(make([]byte, 0, frame.PingBytes), uint64(now))
	f := frame.Frame{Kind: frame.Ping, Total: frame.PingBytes, Payload: payload}
	return f.Append(b)
}

// readLoop reads from a connection until it fails, and then closes it.
func (p *peer) readLoop(c *connection) {
	err := p.read(c)
	p.closeConn(c, connectionError(err, p.t.config.IdleTimeout))
	close(c.readerDone)
}

func (p *peer) read(c *connection) error {
	r := frame.NewReader(&countingReader{timeoutReader{c, p.t.config.IdleTimeout}, &p.stats.receivedBytes})
	dialled := c.url != ""
	for {
		f, err := r.Next()
		if err != nil {
			return err
		}
		switch f.Kind {
		case frame.Data:
			p.stats.receivedMessages.Add(1)
			p.t.config.Deliver(p.id, f.Payload)
		case frame.Ping:
			if err := p.handlePing(c, f, dialled); err != nil {
				return err
			}
		case frame.Pong:
			rtt := time.Duration(p.t.now() - int64(binary.LittleEndian.Uint64(f.Payload)))
			p.stats.observeRTT(rtt)
			if p.t.config.ObserveRoundTrip != nil {
				p.t.config.ObserveRoundTrip(p.id, rtt)
			}
		}
	}
}

// handlePing responds to a ping. borrowed is set if it arrived on an outbound connection.
func (p *peer) handlePing(c *connection, ping frame.Frame, borrowed bool) error {
	ping.Kind = frame.Pong
	pong := ping.Append(make([]byte, 0, frame.HeaderBytes+frame.PingBytes))
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	p.mu.Lock()
	if borrowed {
		p.link.Borrowed(p.t.instant())
	}
	hasWriter, wake := c.hasWriter, false
	if hasWriter {
		c.pendingPong = pong // replaces any older pong
		wake = p.sleeping
		p.sleeping = false
	}
	p.mu.Unlock()
	if wake {
		p.wake <- struct{}{}
	}
	if hasWriter {
		return nil
	}
	if err := c.SetWriteDeadline(time.Now().Add(p.t.config.WriteTimeout)); err != nil {
		return err
	}
	_, err := c.Write(pong)
	return err
}

// timeoutReader fails if a connection is idle for timeout.
type timeoutReader struct {
	conn    net.Conn
	timeout time.Duration
}

func (r *timeoutReader) Read(b []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(r.timeout)); err != nil {
		return 0, err
	}
	return r.conn.Read(b)
}

// connectionError rewords EOF and timeout errors for the server log.
func connectionError(err error, idle time.Duration) error {
	var netErr net.Error
	switch {
	case errors.Is(err, io.EOF):
		return errors.New("connection closed by peer")
	case errors.As(err, &netErr) && netErr.Timeout():
		return fmt.Errorf("no data received for %v", idle)
	}
	return err
}
