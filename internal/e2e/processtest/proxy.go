package processtest

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Proxy forwards TCP connections to one target, and injects network faults without privileges.
type Proxy struct {
	listener net.Listener
	target   string
	fault    atomic.Pointer[Fault]
	wg       sync.WaitGroup

	mu sync.Mutex
	// Canceling connCtx closes the current connections.
	connCtx     context.Context
	cancelConns context.CancelFunc
}

// Fault is the behavior of a Proxy. The zero value is a healthy network.
type Fault struct {
	// Refuse closes the current connections, and each new one as soon as it is accepted.
	Refuse bool
	// DialDelay delays each new connection, and Delay all data.
	DialDelay, Delay time.Duration
	// Hold reports whether one direction of an accepted connection is blocked.
	Hold func(client net.Conn, toTarget bool) bool
	// Tap sees data before it is forwarded, and may modify it.
	Tap func(data []byte, toTarget bool)
}

// NewProxy forwards the connections of a listener to the address target, until Close.
func NewProxy(l net.Listener, target string) *Proxy {
	p := &Proxy{listener: l, target: target}
	p.connCtx, p.cancelConns = context.WithCancel(context.Background())
	p.Set(Fault{})
	p.wg.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			p.wg.Go(func() { p.serve(client) })
		}
	})
	return p
}

// ProxyTo starts a proxy on a loopback port, which is closed when the test ends.
func ProxyTo(t testing.TB, target string) (p *Proxy, address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p = NewProxy(l, target)
	t.Cleanup(p.Close)
	return p, l.Addr().String()
}

// Set replaces the fault. Blocked data is then delivered, as TCP does after a partition.
func (p *Proxy) Set(f Fault) {
	p.fault.Store(&f)
	if f.Refuse {
		p.Reset()
	}
}

// Reset closes the current connections. Blocked data is lost.
func (p *Proxy) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancelConns()
	p.connCtx, p.cancelConns = context.WithCancel(context.Background())
}

// Close closes the listener and all connections, and waits for the proxy's goroutines.
func (p *Proxy) Close() {
	p.listener.Close()
	p.Set(Fault{Refuse: true})
	p.wg.Wait()
}

func (p *Proxy) serve(client net.Conn) {
	defer client.Close()
	p.mu.Lock()
	ctx, cancel := context.WithCancel(p.connCtx)
	p.mu.Unlock()
	defer cancel()
	if f := p.fault.Load(); f.Refuse || !sleep(ctx, f.DialDelay) {
		return
	}
	server, err := net.Dial("tcp", p.target)
	if err != nil {
		return
	}
	defer server.Close()
	forward := func(src, dst net.Conn) {
		defer cancel()
		chunks := make(chan chunk, maxChunksInFlight)
		p.wg.Go(func() { readChunks(ctx, src, chunks) })
		p.writeChunks(ctx, client, dst, chunks)
	}
	p.wg.Go(func() { forward(client, server) })
	p.wg.Go(func() { forward(server, client) })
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
func (p *Proxy) writeChunks(ctx context.Context, client, dst net.Conn, chunks <-chan chunk) {
	toTarget := dst != client
	for {
		c, more := <-chunks
		f := p.fault.Load()
		for f.Hold != nil && f.Hold(client, toTarget) || time.Since(c.readAt) < f.Delay {
			if !sleep(ctx, 5*time.Millisecond) {
				return
			}
			f = p.fault.Load()
		}
		if !more || f.Refuse || ctx.Err() != nil {
			return
		}
		if f.Tap != nil {
			f.Tap(c.data, toTarget)
		}
		if _, err := dst.Write(c.data); err != nil {
			return
		}
	}
}

// sleep reports whether d passed before ctx was canceled.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
