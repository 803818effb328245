package rpcserver

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/frontend"
)

// Fail ends the call with an error status.
//
// Deprecated: Use Finish.
func (c *Call) Fail(s *status.Status) { c.Finish(s) }

// Wanted reports whether the client still waits for a response.
//
// Deprecated: Use Err.
func (c *Call) Wanted() bool { return c.Err() == nil }

// Ready always reports true.
//
// Deprecated: Reserve the memory of a response from a serve.Budget.
func (c *Call) Ready(bytes int64) bool { return true }

// ReadyToWrite always reports true.
//
// Deprecated: Reserve the memory of a response from a serve.Budget.
func (c *Call) ReadyToWrite(bytes int64) bool { return true }

// Forgo does nothing.
//
// Deprecated: Release a serve.Reservation.
func (c *Call) Forgo() {}

// Whole has moved.
//
// Deprecated: Use frontend.Whole.
func Whole(data mem.BufferSlice) Message { return frontend.Whole(data) }

// Framed has moved.
//
// Deprecated: Use frontend.Framed.
func Framed(data mem.BufferSlice) Message { return frontend.Framed(data) }

// InPieces has moved.
//
// Deprecated: Use frontend.InPieces.
func InPieces(size int, next func() ([]byte, error)) Message { return frontend.InPieces(size, next) }

// Unreadable has moved.
//
// Deprecated: Use frontend.Unreadable.
func Unreadable(err error) error { return frontend.Unreadable(err) }

// StatusOf has moved.
//
// Deprecated: Use frontend.StatusOf.
func StatusOf(err error) *status.Status { return frontend.StatusOf(err) }
