package logentry

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// Caller is the user on whose behalf a request is made. The zero Caller is an anonymous client.
type Caller struct {
	User string // empty if the client is anonymous
	// AuthRevision is the auth revision at which the caller authenticated, or
	// statemachine.CertAuthRevision.
	AuthRevision uint64
}

// Sign records the caller in the request's header, as etcd does. A proposal stores the caller
// separately, once for a run of requests.
func (c Caller) Sign(r *pb.InternalRaftRequest) {
	r.Header = nil
	if c != (Caller{}) {
		r.Header = &pb.RequestHeader{Username: c.User, AuthRevision: c.AuthRevision}
	}
}

// CallerOf returns the caller that Sign recorded.
func CallerOf(r *pb.InternalRaftRequest) Caller {
	return Caller{User: r.GetHeader().GetUsername(), AuthRevision: r.GetHeader().GetAuthRevision()}
}

// CallerRun is the caller of consecutive requests in a batch.
type CallerRun struct {
	Requests uint64
	Caller
	// Address is the client's network address, for auditing. It is encoded from format version
	// Authors on.
	Address string
}

// CallerCursor iterates over the callers of a proposal's requests.
type CallerCursor struct {
	runs       []CallerRun
	consumed   uint64 // requests of runs[0]
	atRunStart bool
}

// NewCallerCursor returns a cursor at e's first request.
func NewCallerCursor(e *Proposal) *CallerCursor {
	return &CallerCursor{runs: e.Callers, atRunStart: true}
}

// AtRunStart reports whether the next request is the first one, or has a different caller or
// address than the previous one.
func (c *CallerCursor) AtRunStart() bool { return c.atRunStart }

// Peek returns the user and the client address of the next request, without advancing.
func (c *CallerCursor) Peek() (user, address string) {
	if len(c.runs) == 0 {
		return "", ""
	}
	return c.runs[0].User, c.runs[0].Address
}

// Next returns the caller of the next request, and advances.
func (c *CallerCursor) Next() Caller {
	c.atRunStart = false
	if len(c.runs) == 0 {
		return Caller{}
	}
	caller := c.runs[0].Caller
	c.consumed++
	if c.consumed == c.runs[0].Requests {
		c.runs = c.runs[1:]
		c.consumed = 0
		c.atRunStart = true
	}
	return caller
}
