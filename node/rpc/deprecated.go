package rpc

import "google.golang.org/grpc/status"

// Discard drops what has come and will come of a request that the owner was not told of. The owner
// ends it later, by Finish.
//
// Deprecated: call Finish at once, which drops the rest of the request too.
func (c *Conn) Discard(r *Request) {
	c.consumeHeld(r)
	r.reader.done = true
	r.reader.message = nil
}

// checkRefusal consults Config.Refusal if a single message has grown.
func (c *Conn) checkRefusal(r *Request) *status.Status {
	m := &r.reader
	if c.config.Refusal == nil || !r.Method.Single || cap(m.message) <= m.countedBytes {
		return nil
	}
	return c.config.Refusal(c.trackGathered(r, cap(m.message)))
}

// trackGathered notes how much memory a request's message takes, and returns that of all.
func (c *Conn) trackGathered(r *Request, bytes int) int {
	c.gatheredBytes += bytes - r.reader.countedBytes
	r.reader.countedBytes = bytes
	return c.gatheredBytes
}
