package apiserver

import (
	"context"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
)

// Call is a call of a service that is registered with this server.
type Call struct {
	*frontend.Stream
	conn   *conn
	method *method
}

// Method returns the tag that was passed to Server.Divert.
func (c *Call) Method() any { return c.method.diverted }

// Peer returns the client.
func (c *Call) Peer() *Peer { return &c.conn.peer }

// Compresses reports whether messages are compressed.
func (c *Call) Compresses() bool { return c.Copies() > 0 }

// Err is Ended with the errors of a context.
func (c *Call) Err() error {
	switch c.Ended() {
	case nil:
		return nil
	case call.ErrClientDeadline:
		return context.DeadlineExceeded
	}
	return context.Canceled
}
