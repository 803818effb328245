package rpcserver

import "google.golang.org/grpc/status"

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
// Deprecated: Reserve the memory of an answer from a serve.Budget.
func (c *Call) Ready(bytes int64) bool { return true }

// ReadyToWrite always reports true.
//
// Deprecated: Reserve the memory of an answer from a serve.Budget.
func (c *Call) ReadyToWrite(bytes int64) bool { return true }

// Forgo does nothing.
//
// Deprecated: Release a serve.Reservation.
func (c *Call) Forgo() {}
