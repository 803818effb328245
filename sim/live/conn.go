package live

import (
	"bytes"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// conn is a simulated TCP connection, and implements net.Conn for its client. Writes never block:
// HTTP/2's flow control bounds the data in flight. The cluster's lock guards all fields.
type conn struct {
	host    *Host
	member  *cluster.Replica
	session *session // the member's end; nil until it is accepted
	// broken reports that the member sends no more, and aborted that it receives no more.
	broken, aborted bool
	// These are the arrival times of the last packet in each direction. No packet overtakes it.
	lastToMember, lastToClient time.Duration

	readable *sync.Cond
	received bytes.Buffer
	err      error // returned by Read after received, and by Write
	deadline time.Time
	expiry   *time.Timer
}

// connect starts a handshake, and sends its result to accepted.
func (h *Host) connect(member *cluster.Replica, accepted chan<- bool) *conn {
	co := &conn{host: h, member: member, readable: sync.NewCond(&h.cluster.mu)}
	h.conns = append(h.conns, co)
	co.transmit(&co.lastToMember, nil, func() {
		ok := accepts(member) && !co.aborted && !h.cluster.closing
		if ok {
			co.session = serverOf(member.Process).accept(co)
		}
		co.transmit(&co.lastToClient, nil, func() { accepted <- ok })
	})
	return co
}

// transmit calls arrive when a packet reaches the other end. last selects the direction.
func (co *conn) transmit(last *time.Duration, data []byte, arrive func()) {
	h, w := co.host, co.host.cluster.sim.World
	w.Note(world.Sent, uint64(co.member.Peer.ID), xxhash.Sum64String(h.name), xxhash.Sum64(data))
	*last = max(*last, w.Now()+h.latency())
	w.At(*last, world.Client, func() {
		if h.partitioned {
			h.held = append(h.held, arrive)
			return
		}
		arrive()
	})
}

// atMember calls fn in a turn of the member, unless the process that accepted has exited.
func (co *conn) atMember(fn func(*session)) {
	if s := co.session; s != nil && co.member.Process == s.server.process {
		s.server.After(0, func() { fn(s) })
	}
}

// reset closes the member's end. The client first receives the data already sent.
func (co *conn) reset() {
	if !co.broken {
		co.broken = true
		co.transmit(&co.lastToClient, nil, co.abort)
	}
}

// abortGap separates an abort from all other events. It is odd, unlike the timers of programs.
const abortGap = 101 * time.Nanosecond

// abort closes both ends, and drops the data in flight.
//
// The client sees the abort at a separate instant, after all its other work. If it opened a stream
// at the same instant, gRPC would retry while holding a mutex, and stop a bubble's clock.
func (co *conn) abort() {
	if co.aborted {
		return
	}
	co.broken = true
	co.aborted = true
	co.atMember((*session).close)
	c := co.host.cluster
	c.lastAbort = max(c.lastAbort, c.sim.World.Now()) + abortGap
	c.sim.World.At(c.lastAbort, world.Client, func() {
		co.host.conns = slices.DeleteFunc(co.host.conns, func(o *conn) bool { return o == co })
		co.closeClient(io.EOF)
	})
}

func (co *conn) closeClient(err error) {
	if co.err == nil {
		co.err = err
	}
	co.readable.Broadcast()
}

// Read implements net.Conn.
func (co *conn) Read(p []byte) (int, error) {
	co.readable.L.Lock()
	defer co.readable.L.Unlock()
	for {
		switch {
		case !co.deadline.IsZero() && !time.Now().Before(co.deadline):
			return 0, os.ErrDeadlineExceeded
		case co.received.Len() > 0:
			return co.received.Read(p)
		case co.err != nil:
			return 0, co.err
		}
		co.readable.Wait()
	}
}

// Write implements net.Conn.
func (co *conn) Write(p []byte) (written int, err error) {
	err = syscall.EPIPE
	co.host.cluster.do(func() {
		if co.err != nil {
			return
		}
		written, err = len(p), nil
		data := bytes.Clone(p)
		co.transmit(&co.lastToMember, data, func() {
			co.atMember(func(s *session) { s.receive(data) })
		})
	})
	return written, err
}

// Close implements net.Conn. The member first receives the data already written.
func (co *conn) Close() error {
	co.host.cluster.do(func() {
		co.received.Reset()
		co.closeClient(net.ErrClosed)
		co.transmit(&co.lastToMember, nil, co.abort)
	})
	return nil
}

// SetReadDeadline implements net.Conn.
func (co *conn) SetReadDeadline(t time.Time) error {
	co.readable.L.Lock()
	defer co.readable.L.Unlock()
	if co.expiry != nil {
		co.expiry.Stop()
	}
	co.deadline = t
	if !t.IsZero() {
		co.expiry = time.AfterFunc(time.Until(t), func() {
			co.readable.L.Lock()
			defer co.readable.L.Unlock()
			co.readable.Broadcast()
		})
	}
	return nil
}

// SetDeadline implements net.Conn.
func (co *conn) SetDeadline(t time.Time) error { return co.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn. It has no effect, as writes never block.
func (*conn) SetWriteDeadline(time.Time) error { return nil }

// LocalAddr implements net.Conn.
func (co *conn) LocalAddr() net.Addr { return addr(co.host.name) }

// RemoteAddr implements net.Conn.
func (co *conn) RemoteAddr() net.Addr { return addr(co.member.Name) }

// addr is a simulated address.
type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }
