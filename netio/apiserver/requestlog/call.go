package requestlog

import (
	"net"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
)

// Call collects the line of one call, or the lines of a watch stream.
type Call struct {
	log      *Log
	method   string
	remote   net.Addr
	start    time.Time
	certUser string
	// tokenUser is atomic, as the event loop may authenticate a lock call.
	tokenUser atomic.Pointer[string]
	record    record
	watches   *watches // nil until a watch is requested
	ended     bool
}

// record describes a call or a watch. It refers to no message, as those are large or reused.
type record struct {
	request
	revision, requestBytes, responseBytes int64
}

// Authenticated records the user of the call's token.
func (c *Call) Authenticated(user string) { c.tokenUser.Store(&user) }

func (c *Call) user() string {
	if user := c.tokenUser.Load(); user != nil {
		return *user
	}
	return c.certUser
}

// Received records a request, and its encoded size.
func (c *Call) Received(message any, bytes int64) {
	c.record.requestBytes += bytes
	if r, ok := message.(*pb.WatchRequest); ok && r.GetCreateRequest() != nil {
		c.requestWatch(r.GetCreateRequest(), bytes)
		return
	}
	c.record.request = describe(message, c.log.prefix)
}

// Sent records a response of serve.Transport.Send, and its encoded size.
func (c *Call) Sent(response any, bytes int64) {
	r := &c.record
	r.responseBytes += bytes
	r.revision = max(r.revision, revisionOf(response))
	switch m := response.(type) {
	case *pb.TxnResponse:
		r.fields = r.fields.bool("succeeded", m.GetSucceeded())
	case *pb.DeleteRangeResponse:
		r.fields = r.fields.int("deleted", m.GetDeleted())
	case *pb.LeaseGrantResponse:
		r.fields = r.fields.id("lease", uint64(m.GetID()))
	case *pb.MemberAddResponse:
		r.fields = r.fields.id("member", m.GetMember().GetID())
	}
}

func revisionOf(response any) int64 {
	switch m := response.(type) {
	case interface{ GetHeader() *pb.ResponseHeader }:
		return m.GetHeader().GetRevision()
	case interface{ GetRevision() int64 }:
		return m.GetRevision()
	case call.RangeResponse:
		return m.Header.GetRevision()
	case *call.Chunk:
		return m.Revision
	}
	return 0
}

// End logs the call, or the end of its remaining watches. Only the first End has an effect.
func (c *Call) End(st *status.Status) {
	if c.ended {
		return
	}
	c.ended = true
	res := resultOf(st.Code(), st.Message())
	if c.watches != nil {
		c.endWatches(res)
		return
	}
	c.write(&c.record, c.start, res)
}
