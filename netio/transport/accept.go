package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
)

// acceptPause is how long accepting rests after an error, such as too many open files.
const acceptPause = 50 * time.Millisecond

// accept takes connections from l until that is closed.
func (t *Transport) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			if t.closing.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			if leftOut, ok := t.rare.Allow("accept"); ok {
				t.log(port.Warn, "failed to accept a peer connection", "address", l.Addr(), "error", err, "left-out", leftOut)
			}
			select {
			case <-time.After(acceptPause):
			case <-t.closing.Done():
				return
			}
			continue
		}
		// It takes its place before it gets a goroutine. So the number of goroutines is bounded, too, but for those that are about to end.
		stage := &t.greeters
		secure, _ := conn.(*tls.Conn)
		if secure != nil {
			stage = &t.handshakes
		}
		n := stage.enter(t.closing, conn)
		if n == nil {
			_ = conn.Close()
			return
		}
		t.workers.Go(func() { t.admit(n, secure) })
	}
}

// admit hears a greeting, and then messages, from a connection that someone dialled.
func (t *Transport) admit(n *newcomer, secure *tls.Conn) {
	conn := n.Conn
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(t.closing, func() { _ = conn.Close() })
	if secure != nil {
		n = t.secure(n, secure)
	}
	var p *peer
	var said links.Greeting
	if n != nil {
		p, said = t.identify(n)
	}
	stop()
	if p != nil {
		p.attend(conn, said)
	}
}

// secure makes the TLS connection of a newcomer, who then has a place among those who greet. Nil: it failed.
func (t *Transport) secure(n *newcomer, secure *tls.Conn) *newcomer {
	if err := t.handshake(n, secure); err != nil {
		if !t.handshakes.leave(n) && t.closing.Err() == nil {
			t.rejections.Note(secure, err)
		}
		return nil
	}
	// It keeps its place among the handshakes until it has one among the greetings. So the number
	// of all is bounded.
	next := t.greeters.enter(t.closing, n.Conn)
	if t.handshakes.leave(n) && next != nil {
		t.greeters.leave(next)
		return nil
	}
	return next
}

// identify hears who a newcomer is, and what it says in its greeting. Nil: no peer.
func (t *Transport) identify(n *newcomer) (*peer, links.Greeting) {
	p, said, err := t.welcome(n.Conn)
	// Whoever comes and goes without a word only wanted to see whether the port is open. That is not worth a line.
	if thrown := t.greeters.leave(n); err != nil && !thrown && !errors.Is(err, io.EOF) && t.strange.first(strangerKey(n.Conn, err)) {
		t.log(port.Warn, "rejected a peer connection", "remote-addr", n.Conn.RemoteAddr(), "error", err)
	}
	return p, said
}

// handshake makes the TLS connection, or fails in time.
func (t *Transport) handshake(n *newcomer, secure *tls.Conn) error {
	if err := secure.SetDeadline(time.Now().Add(t.config.DialTimeout)); err != nil {
		return err
	}
	return secure.HandshakeContext(tls.OnHello(t.closing, func() { t.handshakes.begins(n) }))
}

// noteThrown logs that somebody who said nothing had to make way.
func (t *Transport) noteThrown(n *newcomer) {
	if leftOut, ok := t.rare.Allow("thrown " + n.Host); ok {
		t.log(port.Warn, "closed a peer connection: its handshake was too slow, and other "+
			"connections are waiting", "remote-addr", n.Conn.RemoteAddr(),
			"connected-for", t.instant().Sub(n.Since).Round(time.Millisecond), "left-out", leftOut)
	}
}

// welcome reads a greeting and answers it. It returns the peer whose connection this is. Nil: it is
// to be closed.
func (t *Transport) welcome(conn net.Conn) (p *peer, g links.Greeting, err error) {
	if err := conn.SetDeadline(time.Now().Add(t.config.DialTimeout)); err != nil {
		return nil, g, err
	}
	first := make([]byte, len(greetingMagic))
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, g, err
	}
	if t.config.Pages != nil && asksForPage(first) {
		return nil, g, t.servePage(conn, first)
	}
	if g, err = readGreeting(io.MultiReader(bytes.NewReader(first), conn)); err != nil {
		return nil, g, err
	}
	verdict, p, report := t.judge(g)
	if report {
		t.greeted(g)
	}
	said := verdict
	if verdict == links.WrongFormat && g.Formats.Reads.Newest == 0 {
		said = links.WrongVersion // detcd 0.1.0 has no word for the other
	}
	if _, err := conn.Write(t.greet(g.From, said)); err != nil {
		return nil, g, fmt.Errorf("send handshake response: %w", err)
	}
	switch verdict {
	case links.AboutUs:
		return nil, g, writeCard(conn, t.config.AboutUs())
	case links.ReplaceMe:
		return nil, g, t.replace(conn, g)
	case links.WhereAreYou:
		if p, err = t.meet(conn, g); err != nil {
			return nil, g, err
		}
		verdict = links.Welcome
	}
	if verdict != links.Welcome {
		return nil, g, &strangerError{from: g.From, cluster: g.Cluster, verdict: verdict}
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return nil, g, err
	}
	return p, g, nil
}

// attend takes messages from a connection that the peer has dialled, until the connection ends.
func (p *peer) attend(conn net.Conn, g links.Greeting) {
	c := newConnection(conn, g)
	if p.join(c, func() links.Conn { return p.link.Accepted(p.t.instant(), c.number, c.duplex) }) == nil {
		p.hear(c)
	}
}

// countingReader counts what is read.
type countingReader struct {
	patientReader
	bytes *atomic.Uint64
}

func (r *countingReader) Read(b []byte) (int, error) {
	n, err := r.patientReader.Read(b)
	r.bytes.Add(uint64(n))
	return n, err
}
