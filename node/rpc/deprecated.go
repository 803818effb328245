package rpc

import "google.golang.org/grpc/status"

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
