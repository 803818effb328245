//go:build detcd_interleave

package transport

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/interleave"
	"github.com/detcd/detcd/internal/interleave/explore"
	"github.com/detcd/detcd/node/port"
)

// between is a network of two members in memory, for scenarios.
type between struct {
	*explore.Schedule
	ends      [2]*Transport
	listeners [2]*fakeListener
	got       [2][][]byte // what was delivered to each
	// opened are all connections that were dialled.
	opened []*line
}

// connect makes two members that know each other, and waits until messages can go both ways.
func connect(s *explore.Schedule, room int) *between {
	return connectVia(s, room, func(int) error { return nil })
}

// connectVia is connect where an attempt of a member to dial may fail.
func connectVia(s *explore.Schedule, room int, fails func(from int) error) *between {
	b := &between{Schedule: s}
	for i := range b.listeners {
		b.listeners[i] = &fakeListener{incoming: make(chan net.Conn), closed: make(chan struct{})}
	}
	for i := range b.ends {
		t := New(Config{Self: port.MemberID(i + 1), Cluster: testCluster, Listeners: []net.Listener{b.listeners[i]}, Logger: &logbook{}, BackoffMin: time.Millisecond, BackoffMax: 5 * time.Millisecond,
			PingInterval: 10 * time.Millisecond,
			Deliver:      func(_ port.MemberID, payload []byte) { b.got[i] = append(b.got[i], payload) }})
		t.dial = func(ctx context.Context, _ string) (net.Conn, error) {
			if err := fails(i); err != nil {
				return nil, err
			}
			return b.dial(ctx, b.listeners[1-i], room)
		}
		t.newDirectWriter = func(c net.Conn) func([]byte) (int, error) { return c.(*line).writeNow }
		b.ends[i] = t
	}
	for _, t := range b.ends {
		t.SetPeers([]port.Peer{{ID: 1, URLs: []string{"http://a:1"}}, {ID: 2, URLs: []string{"http://b:1"}}})
	}
	b.active()
	return b
}

// active waits until messages can go both ways, which may take new attempts to dial.
func (b *between) active() {
	for i, t := range b.ends {
		for waited := time.Duration(0); ; waited += time.Millisecond {
			if p, _ := t.Peer(port.MemberID(2 - i)); p.Active() {
				break
			}
			if waited > 10*time.Second {
				b.Errorf("member %d has had no connections to the other one for 10 s", i+1)
				return
			}
			time.Sleep(time.Millisecond)
		}
	}
}

func (b *between) dial(ctx context.Context, to *fakeListener, room int) (net.Conn, error) {
	there, back := newFlow(room), newFlow(room)
	here := &line{in: back, out: there}
	select {
	case to.incoming <- &line{in: there, out: back}:
		b.opened = append(b.opened, here)
		return here, nil
	case <-to.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// close closes both members.
func (b *between) close() {
	var both sync.WaitGroup
	for i, t := range b.ends {
		both.Go(func() {
			if err := t.Close(context.Background()); err != nil {
				b.Errorf("member %d: %v", i+1, err)
			}
		})
	}
	both.Wait()
}

// fakeListener is a listener.
type fakeListener struct {
	incoming chan net.Conn
	closed   chan struct{}
}

func (d *fakeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (d *fakeListener) Close() error   { close(d.closed); return nil }
func (d *fakeListener) Accept() (net.Conn, error) {
	select {
	case c := <-d.incoming:
		return c, nil
	case <-d.closed:
		return nil, net.ErrClosed
	}
}

// flow is one direction of a connection, with room for so many bytes.
type flow struct {
	mu     sync.Mutex // nobody comes to a point while holding it
	more   sync.Cond
	data   []byte
	room   int
	closed bool
}

func newFlow(room int) *flow {
	f := &flow{room: room}
	f.more.L = &f.mu
	return f
}

func (f *flow) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.more.Broadcast()
}

// line is one end of a connection. Of deadlines it knows only those that have passed already: they end what is under way.
type line struct {
	in, out *flow
	expired bool // guarded by in.mu
}

func (l *line) Read(b []byte) (int, error) {
	interleave.Point()
	l.in.mu.Lock()
	defer l.in.mu.Unlock()
	for len(l.in.data) == 0 {
		switch {
		case l.in.closed:
			return 0, io.EOF
		case l.expired:
			return 0, os.ErrDeadlineExceeded
		}
		l.in.more.Wait()
	}
	n := copy(b, l.in.data)
	l.in.data = l.in.data[n:]
	l.in.more.Broadcast()
	return n, nil
}

func (l *line) Write(b []byte) (n int, err error) {
	for n < len(b) {
		m, err := l.writeNow(b[n:])
		if n += m; err != nil {
			return n, err
		}
		l.out.mu.Lock()
		for len(l.out.data) >= l.out.room && !l.out.closed {
			l.out.more.Wait()
		}
		l.out.mu.Unlock()
	}
	return n, nil
}

// writeNow writes what there is room for.
func (l *line) writeNow(b []byte) (int, error) {
	interleave.Point()
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	if l.out.closed {
		return 0, net.ErrClosed
	}
	n := min(len(b), l.out.room-len(l.out.data))
	l.out.data = append(l.out.data, b[:n]...)
	l.out.more.Broadcast()
	return n, nil
}

func (l *line) Close() error {
	l.in.close()
	l.out.close()
	return nil
}

// CloseWrite says that this side has ended; the other one can still be heard.
func (l *line) CloseWrite() error {
	l.out.close()
	return nil
}

func (l *line) SetReadDeadline(t time.Time) error {
	l.in.mu.Lock()
	defer l.in.mu.Unlock()
	l.expired = !t.IsZero() && !t.After(time.Now())
	l.in.more.Broadcast()
	return nil
}

func (l *line) SetDeadline(t time.Time) error    { return l.SetReadDeadline(t) }
func (l *line) SetWriteDeadline(time.Time) error { return nil }
func (l *line) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (l *line) RemoteAddr() net.Addr             { return &net.TCPAddr{} }

// message is a sender's n-th, and long enough to be sent in pieces where there is little room.
func message(sender, n int) []byte {
	return append([]byte{byte(sender), byte(n)}, pattern(7*n*n+sender, n)...)
}

// count looks at what a member got. Of each sender no message comes twice, and none is changed. ordered: and each comes after the one before. It returns how many came.
func (b *between) count(at int, ordered bool) int {
	type name struct{ sender, n byte }
	seen, next := map[name]bool{}, map[byte]byte{}
	for _, m := range b.got[at] {
		id := name{m[0], m[1]}
		switch {
		case !bytes.Equal(m, message(int(id.sender), int(id.n))):
			b.Errorf("message %v was changed on its way", id)
		case seen[id]:
			b.Errorf("message %v came twice", id)
		case ordered && id.n != next[id.sender]:
			b.Errorf("message %v came in place of number %d", id, next[id.sender])
		}
		seen[id] = true
		next[id.sender] = id.n + 1
	}
	return len(b.got[at])
}

// send has some goroutines send messages from the first member to the second one, each of a class of its own.
func (b *between) send(messages int) {
	for sender := range numClasses {
		b.Go(fmt.Sprint("sender ", sender), func() {
			for n := range messages {
				encodeAndSend(b.ends[0], 2, port.Class(sender), message(sender, n))
			}
		})
	}
}

// TestInterleave_Sending has senders and the peer's writer take turns at one connection. Every message arrives, and nobody has to wait for a ping to wake the writer.
func TestInterleave_Sending(t *testing.T) {
	explore.Run(t, 8000, func(s *explore.Schedule) {
		const messages = 5
		b := connect(s, 48+s.Draw(300))
		s.Timeless()
		s.Explore()
		b.send(messages)
		s.Wait()
		s.Rest()
		if n := b.count(1, true); n != numClasses*messages {
			s.Errorf("%d of %d messages have arrived, and nobody is at work", n, numClasses*messages)
		}
		s.Settle()
		b.close()
	})
}

// TestInterleave_Replaced has connections end while messages are sent, and the member close in the end or meanwhile. Messages may be lost. None comes twice, and after the trouble
// both members are connected again.
func TestInterleave_Replaced(t *testing.T) {
	explore.Run(t, 5000, func(s *explore.Schedule) {
		b := connect(s, 48+s.Draw(300))
		s.Explore()
		b.send(3)
		s.Go("trouble", func() {
			for range 1 + s.Draw(3) {
				interleave.Point()
				_ = b.opened[s.Draw(len(b.opened))].Close()
			}
		})
		if s.Draw(4) > 0 {
			s.Wait()
			s.Rest() // everybody has seen the trouble
			b.active()
			before := b.count(1, false)
			b.ends[0].Send(2, port.Normal, message(numClasses, 0))
			s.Rest()
			if b.count(1, false) == before {
				s.Errorf("a message that was sent after the trouble has not arrived")
			}
		}
		b.close()
	})
}

// TestInterleave_Borrowed has the first member unable to dial the second one, so that both write to
// one connection, with their answers to each other's pings. Then it can dial, and goes over to a
// connection of its own, while messages are sent. Nothing is lost on the way, nor comes twice.
func TestInterleave_Borrowed(t *testing.T) {
	explore.Run(t, 3000, func(s *explore.Schedule) {
		var healed atomic.Bool
		b := connectVia(s, 48+s.Draw(300), func(from int) error {
			if from == 0 && !healed.Load() {
				return syscall.ECONNREFUSED
			}
			return nil
		})
		if p, _ := b.ends[0].Peer(2); !p.UsesInbound {
			s.Errorf("the first member has a connection of its own")
		}
		s.Explore()
		b.send(3)
		s.Go("the other way", func() {
			for n := range 3 {
				b.ends[1].Send(1, port.Normal, message(0, n))
			}
		})
		if s.Draw(2) == 0 {
			interleave.Point()
			healed.Store(true)
			b.ends[0].SetPeers([]port.Peer{{ID: 2, URLs: []string{"http://b:2"}}})
		}
		s.Wait()
		s.Rest()
		if there, back := b.count(1, false), b.count(0, false); there != numClasses*3 || back != 3 {
			s.Errorf("%d of %d messages have arrived, and %d of 3 on the way back", there, numClasses*3, back)
		}
		b.close()
	})
}
