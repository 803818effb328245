package frontend

import "slices"

// Receiving reports whether a request may still begin, or has begun and is not delivered yet.
func (c *RPCConn) Receiving() bool {
	return c.Conn.Receiving() ||
		slices.ContainsFunc(c.requests, func(r *Request) bool { return r != nil && !r.delivered })
}
