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
