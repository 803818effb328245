package rpc

import "google.golang.org/grpc/status"

// Discard drops what has come and will come of a request that the owner was not told of. The owner
// ends it later, by Finish.
//
// Deprecated: call Finish at once, which drops the rest of the request too.
func (c *Conn) Discard(r *Request) {
	c.consume(r)
	r.reading.over = true
	r.reading.message = nil
}

// askRefusal consults Config.Refusal if a single message has grown.
func (c *Conn) askRefusal(r *Request) *status.Status {
	m := &r.reading
	if c.config.Refusal == nil || !r.Method.Single || cap(m.message) <= m.counted {
		return nil
	}
	return c.config.Refusal(c.count(r, cap(m.message)))
}

// count notes how much memory a request's message takes, and returns that of all.
func (c *Conn) count(r *Request, bytes int) int {
	c.gathered += bytes - r.reading.counted
	r.reading.counted = bytes
	return c.gathered
}
