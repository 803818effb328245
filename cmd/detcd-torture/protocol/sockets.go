package protocol

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// sockets wraps one client's TCP connections, to stall or close them underneath its library.
type sockets struct {
	ctx          context.Context
	close        context.CancelFunc
	stalledUntil atomic.Pointer[time.Time]
}

func newSockets() *sockets {
	s := new(sockets)
	s.ctx, s.close = context.WithCancel(context.Background())
	return s
}

func (s *sockets) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &socket{conn, s, context.AfterFunc(s.ctx, func() { conn.Close() })}, nil
}

func (s *sockets) stall(d time.Duration) { s.stalledUntil.Store(new(time.Now().Add(d))) }

type socket struct {
	net.Conn
	owner         *sockets
	stopAfterFunc func() bool
}

// Read stalls after reading, as the library is usually already in a read when the stall begins.
func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if until := s.owner.stalledUntil.Load(); until != nil && err == nil && time.Now().Before(*until) {
		select {
		case <-time.After(time.Until(*until)):
		case <-s.owner.ctx.Done():
		}
	}
	return n, err
}

func (s *socket) Close() error {
	s.stopAfterFunc()
	return s.Conn.Close()
}
