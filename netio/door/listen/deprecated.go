package listen

import (
	"context"
	"net"
)

// NewPipe returns a listener for in-process connections.
//
// Deprecated: Use services.Server.Inside.
func NewPipe() *Queue { return newQueue(&net.UnixAddr{Net: "pipe", Name: "pipe"}) }

// Dial opens an in-process connection to the listener.
//
// Deprecated: Use services.Server.Inside.
func (q *Queue) Dial(ctx context.Context) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case q.conns <- server:
		return client, nil
	case <-q.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
