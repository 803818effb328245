package frontend

import "google.golang.org/grpc/status"

// Discard drops all past and future input of a request that was not delivered to the owner. The
// owner ends it later with Finish.
//
// Deprecated: Call Finish at once, which also drops the rest of the request.
func (c *RPCConn) Discard(r *Request) {
	c.consumeHeld(r)
	r.reader.done = true
	r.reader.message = nil
}

// checkRefusal consults Config.Refusal if a single message has grown.
func (c *RPCConn) checkRefusal(r *Request) *status.Status {
	m := &r.reader
	if c.config.Refusal == nil || !r.RPCMethod.SingleRequest || cap(m.message) <= m.countedBytes {
		return nil
	}
	return c.config.Refusal(c.trackGathered(r, cap(m.message)))
}

// trackGathered records the memory of a request's message, and returns the connection's total.
func (c *RPCConn) trackGathered(r *Request, bytes int) int {
	c.gatheredBytes += bytes - r.reader.countedBytes
	r.reader.countedBytes = bytes
	return c.gatheredBytes
}
