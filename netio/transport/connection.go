package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/detcd/detcd/interleave/sync"
	"github.com/detcd/detcd/node/frame"
	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/statemachine/format"
)

// batchBytes is about how much is written at a time; it may be a frame more. An urgent message waits for one such write at most.
const batchBytes = 128 << 10

// connection is one with a peer that has said who it is.
type connection struct {
	net.Conn
	number links.Conn
	url    string       // where it leads to; "" if the peer has dialled it
	reads  format.Range // what the peer reads
	// duplex: messages go both ways on it. In older versions of the protocol they go only from the
	// one who has dialled.
	duplex bool
	heard  chan struct{} // closed when its reader is over

	// turn is held while written changes, and while the reader answers a ping.
	turn sync.Mutex
	// Guarded by peer.mu. written: run writes to it, and nobody else does. pongs are the answers to
	// pings that run is to write. superfluous: another one has taken its place. over: it has ended.
	written, superfluous, over bool
	pongs                      []byte
}

func newConnection(conn net.Conn, g links.Greeting) *connection {
	return &connection{Conn: conn, reads: g.Formats.Reads.Known(), duplex: g.Duplex(), heard: make(chan struct{})}
}

// run writes to the peer, over the connection that the link has chosen, until the peer is removed.
func (p *peer) run() {
	defer close(p.ended)
	for {
		c := p.take()
		if c == nil {
			select {
			case <-p.turned:
				continue
			case <-p.wanted.Done():
				return
			}
		}
		err := p.write(c)
		p.leave(c)
		switch {
		case err != nil && p.wanted.Err() != nil:
			p.finish(c, err)
			return
		case err != nil:
			p.end(c, connectionError(err, p.t.config.IdleTimeout))
		}
	}
}

// take makes run the one who writes to the connection that messages go over. Nil: there is none.
func (p *peer) take() *connection {
	p.mu.Lock()
	c := p.out
	p.mu.Unlock()
	if c == nil {
		return nil
	}
	c.turn.Lock() // an answer to a ping may be under way
	defer c.turn.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	c.written = true
	for i := range p.queues {
		p.queues[i].rewind()
	}
	if p.rest = nil; p.out == c {
		p.direct = p.t.direct(c.Conn)
	}
	return c
}

// leave gives a connection up that run has written to.
func (p *peer) leave(c *connection) {
	p.mu.Lock()
	c.written, c.pongs = false, nil
	superfluous := c.superfluous
	p.mu.Unlock()
	if half, ok := c.Conn.(interface{ CloseWrite() error }); superfluous && (!ok || half.CloseWrite() != nil) {
		_ = c.Close()
	}
}

// finish lets the peer read what was written, when the transport closes. To close a connection on which answers to pings have come that nobody has read resets it, and
// the other side's system then throws away what it has not read yet (RFC 1122, section 4.2.2.13). So this side says that it has ended, and reads until the other
// side has ended too. Close bounds how long that takes: it closes the connection.
func (p *peer) finish(c *connection, why error) {
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok || p.t.closing.Err() == nil || !errors.Is(why, p.wanted.Err()) || half.CloseWrite() != nil {
		_ = c.Close()
		return
	}
	<-c.heard
}

// write writes what is queued until the connection fails, the peer is not wanted any more, or the
// link has chosen another connection. Then it returns nil.
func (p *peer) write(c *connection) error {
	pings := time.NewTicker(p.t.config.PingInterval)
	defer pings.Stop()
	var frames []frame.Frame
	buffer := p.appendPing(make([]byte, 0, batchBytes+frame.HeaderBytes+frame.FragmentBytes))
	for {
		if len(buffer) > 0 {
			if err := c.SetWriteDeadline(time.Now().Add(p.t.config.WriteTimeout)); err != nil {
				return err
			}
			n, err := writeBatch(c.Conn, buffer)
			p.stats.sentBytes.Add(uint64(n))
			if err != nil {
				return err
			}
			buffer = buffer[:0]
		}
		buffer = p.takeRest(c, buffer)
		select {
		case <-pings.C: // a ping is due, also when there is always something else to send
			buffer = p.appendPing(buffer)
		default:
		}
		var stay bool
		frames, stay = p.cut(c, frames[:0], batchBytes, len(buffer) == 0)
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
		if !stay {
			return nil
		}
		ping := false
		select {
		case <-p.wake:
			continue
		case <-p.turned:
		case <-pings.C:
			ping = true
		case <-p.wanted.Done():
			p.awake()
			return p.wanted.Err()
		}
		p.awake()
		// The rest of a message that a direct write has begun comes before anything else.
		if buffer = p.takeRest(c, buffer); ping {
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

// hear takes what comes on a connection, until that ends.
func (p *peer) hear(c *connection) {
	err := p.read(c)
	p.end(c, connectionError(err, p.t.config.IdleTimeout))
	close(c.heard)
}

func (p *peer) read(c *connection) error {
	r := frame.NewReader(&countingReader{patientReader{c, p.t.config.IdleTimeout}, &p.stats.receivedBytes})
	dialled := c.url != ""
	for {
		f, err := r.Next()
		if err != nil {
			return err
		}
		if (f.Kind == frame.Pong) != dialled && !c.duplex {
			return fmt.Errorf("%w: kind %d in the wrong direction", frame.ErrInvalid, f.Kind)
		}
		switch f.Kind {
		case frame.Data:
			p.stats.receivedMessages.Add(1)
			p.t.config.Deliver(p.id, f.Payload)
		case frame.Ping:
			if err := p.answer(c, f, dialled); err != nil {
				return err
			}
		case frame.Pong:
			took := time.Duration(p.t.now() - int64(binary.LittleEndian.Uint64(f.Payload)))
			p.stats.roundTrip(took)
			if p.t.config.ObserveRoundTrip != nil {
				p.t.config.ObserveRoundTrip(p.id, took)
			}
		}
	}
}

// answer answers a ping. borrowed: it came on a connection that this member has dialled.
func (p *peer) answer(c *connection, ping frame.Frame, borrowed bool) error {
	ping.Kind = frame.Pong
	pong := ping.Append(make([]byte, 0, frame.HeaderBytes+frame.PingBytes))
	c.turn.Lock()
	defer c.turn.Unlock()
	p.mu.Lock()
	if borrowed {
		p.link.Borrowed(p.t.instant())
	}
	written, wake := c.written, false
	if written {
		c.pongs = pong // if there is one already, the newer is worth more
		wake, p.sleeping = p.sleeping, false
	}
	p.mu.Unlock()
	if wake {
		p.wake <- struct{}{}
	}
	if written {
		return nil
	}
	if err := c.SetWriteDeadline(time.Now().Add(p.t.config.WriteTimeout)); err != nil {
		return err
	}
	_, err := c.Write(pong)
	return err
}

// patientReader reads from a connection. It fails when nothing has come for limit.
type patientReader struct {
	conn  net.Conn
	limit time.Duration
}

func (r *patientReader) Read(b []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(r.limit)); err != nil {
		return 0, err
	}
	return r.conn.Read(b)
}

// connectionError says in plain words why a connection ended.
func connectionError(err error, idle time.Duration) error {
	var timeout net.Error
	switch {
	case errors.Is(err, io.EOF):
		return errors.New("connection closed by peer")
	case errors.As(err, &timeout) && timeout.Timeout():
		return fmt.Errorf("no data received for %v", idle)
	}
	return err
}
