package cluster

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Network is a TCP proxy in front of each member's peer port.
type Network struct {
	members   []*Member
	listeners []net.Listener
	fault     atomic.Pointer[Trouble]
	wg        sync.WaitGroup

	mu sync.Mutex
	// Canceling connCtx closes the current connections.
	connCtx     context.Context
	cancelConns context.CancelFunc
}

// Trouble is a network fault: a partition or a delay. The zero value is a healthy network.
type Trouble struct {
	// Cut reports whether traffic from one member to another is blocked. An unidentified member is
	// nil.
	Cut   func(from, to *Member) bool
	Delay time.Duration
}

func newNetwork(members []*Member) (*Network, error) {
	n := &Network{members: members}
	n.Set(Trouble{})
	n.connCtx, n.cancelConns = context.WithCancel(context.Background())
	for _, m := range members {
		l, err := net.Listen("tcp", m.proxy)
		if err != nil {
			n.close()
			return nil, err
		}
		n.listeners = append(n.listeners, l)
		n.wg.Go(func() { n.accept(l, m) })
	}
	return n, nil
}

// Set replaces the fault. Blocked data is then delivered, as TCP does after a partition.
func (n *Network) Set(t Trouble) { n.fault.Store(&t) }

// Reset closes all connections between members. Blocked data is lost.
func (n *Network) Reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cancelConns()
	n.connCtx, n.cancelConns = context.WithCancel(context.Background())
}

func (n *Network) close() {
	for _, l := range n.listeners {
		l.Close()
	}
	n.mu.Lock()
	n.cancelConns()
	n.mu.Unlock()
	n.wg.Wait()
}

func (n *Network) accept(l net.Listener, to *Member) {
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		n.wg.Go(func() { n.proxy(in, to) })
	}
}

func (n *Network) proxy(in net.Conn, to *Member) {
	defer in.Close()
	out, err := net.Dial("tcp", to.peer)
	if err != nil {
		return
	}
	defer out.Close()
	n.mu.Lock()
	ctx, cancel := context.WithCancel(n.connCtx)
	n.mu.Unlock()
	defer cancel()
	// The lookup is slow, and only a partition needs it.
	from := sync.OnceValue(func() *Member { return dialerOf(in, n.members) })
	forward := func(src, dst net.Conn, cut func(*Trouble) bool) {
		chunks := make(chan chunk, maxChunksInFlight)
		n.wg.Go(func() { readChunks(ctx, src, chunks) })
		n.wg.Go(func() { n.writeChunks(ctx, dst, chunks, cut); cancel() })
	}
	forward(in, out, func(t *Trouble) bool { return t.Cut(from(), to) })
	forward(out, in, func(t *Trouble) bool { return t.Cut(to, from()) })
	<-ctx.Done()
}

// A connection has at most 4 MiB in flight in each direction, like a long-distance link.
const chunkBytes, maxChunksInFlight = 64 << 10, 64

type chunk struct {
	data   []byte
	readAt time.Time
}

func readChunks(ctx context.Context, src net.Conn, chunks chan<- chunk) {
	defer close(chunks)
	for buffer := make([]byte, chunkBytes); ; {
		n, err := src.Read(buffer)
		if err != nil {
			return
		}
		select {
		case chunks <- chunk{bytes.Clone(buffer[:n]), time.Now()}:
		case <-ctx.Done():
			return
		}
	}
}

// writeChunks also delays the close of a connection, as a partition hides that too.
func (n *Network) writeChunks(
	ctx context.Context,
	dst net.Conn,
	in <-chan chunk,
	cut func(*Trouble) bool,
) {
	for {
		c, more := <-in
		for t := n.fault.Load(); t.Cut != nil && cut(t) || time.Since(c.readAt) < t.Delay; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(5 * time.Millisecond):
				t = n.fault.Load()
			}
		}
		if _, err := dst.Write(c.data); err != nil || !more {
			return
		}
	}
}
