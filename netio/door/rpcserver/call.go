package rpcserver

import (
	"context"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/frontend"
)

// These types are package frontend's.
type (
	Message = frontend.Message
	Waker   = frontend.Waker
	Task    = frontend.Task
)

// Call is a stream of a service that was registered with this server, and its peer.
type Call struct {
	*frontend.Stream
	conn   *conn
	method *method
}

// Method is what Server.Divert was given.
func (c *Call) Method() any { return c.method.diverted }

// Peer is who is on the other side.
func (c *Call) Peer() *Peer { return &c.conn.peer }

// Compresses reports whether messages are compressed.
func (c *Call) Compresses() bool { return c.Copies() > 0 }

// Err is Ended with the errors of a context.
func (c *Call) Err() error {
	switch c.Ended() {
	case nil:
		return nil
	case call.ErrClientLate:
		return context.DeadlineExceeded
	}
	return context.Canceled
}
