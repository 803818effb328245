package rpcserver

import (
	"bytes"
	"container/list"
	"io"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/rpc"
)

// What one connection may have under way. DESIGN.md states these.
const (
	// With unreadMost bytes of answers that wait for their client, calls wait before they make
	// more. An answer counts for unreadEach at most: a larger one has asked for its memory, and a
	// few clients behind a proxy that have stopped must not stop the others.
	unreadMost, unreadEach = 64 << 20, 1 << 20
	// Under a memory limit they take no more than this part of it, but some always fit.
	unreadPart, unreadLeast = 16, 8 << 20
	// When all connections together have so many times that, the server is crowded: each may have
	// only unreadEach. No connection wakes another one, so the server looks again after crowdedLook.
	crowdedAt, crowdedLook = 4, 20 * time.Millisecond
	// Beyond askedMost bytes of requests under way, a new call is refused.
	askedMost = 512 << 20
	// Requests that come in pieces are refused sooner: beyond this part of a memory limit.
	askedPart, askedLeast = 3, 32 << 20
)

var tooMany = status.New(codes.Unavailable,
	"detcd: too many requests in flight on this connection: read the pending responses, then retry")

// load is what the calls of a connection take. The connection's lock guards it.
type load struct {
	asked int
	// The answers of writes count apart, from their proposal on. That may wait for a quorum, and
	// reads must not.
	reads, writes backlog
}

// backlog is the answers that a client has yet to read, and the calls that wait for that.
type backlog struct {
	unread int
	// deferred are the calls that wait until unread is less, the oldest first.
	deferred list.List
	// tight says that it has to be looked at. It is read without the lock.
	tight atomic.Bool
}

func (s *Server) limit() int64 {
	if s.config.MemoryLimit == nil {
		return math.MaxInt64
	}
	return s.config.MemoryLimit()
}

// bounds says how many bytes of answers may wait in a backlog now, and whether the server is
// crowded.
func (s *Server) bounds() (most int, crowded bool) {
	limit := s.limit()
	each := min(max(limit/unreadPart, unreadLeast), unreadMost)
	return int(each), limit < math.MaxInt64 && s.unread.Load() >= crowdedAt*each
}

// full says that calls have to wait behind so many unread bytes.
func (s *Server) full(unread int) bool {
	most, crowded := s.bounds()
	if crowded = crowded && unread > unreadEach; crowded {
		s.lookLater()
	}
	return unread >= most || crowded
}

// lookLater has the calls woken that wait for other connections, once the server is not crowded.
func (s *Server) lookLater() {
	if s.looks.Swap(true) {
		return
	}
	time.AfterFunc(crowdedLook, func() {
		s.looks.Store(false)
		if _, crowded := s.bounds(); crowded {
			s.lookLater()
			return
		}
		s.mu.Lock()
		conns := slices.Collect(maps.Keys(s.conns))
		s.mu.Unlock()
		for _, c := range conns {
			c.mu.Lock()
			c.load.reads.wakeFirst(s)
			c.load.writes.wakeFirst(s)
			c.mu.Unlock()
		}
	})
}

// refusal counts requests while they come: clients send them side by side, so none may be whole until
// nearly all are. To hold back their windows would not do. Behind a proxy, those that wait use up the
// window that the others need. The connection is locked.
func (c *conn) refusal(gathered int) *status.Status {
	if c.load.asked+gathered > int(min(max(c.server.limit()/askedPart, askedLeast), askedMost)) {
		return tooMany
	}
	return nil
}

// admit makes a call of a request; nil: it is refused. The connection is locked.
func (c *conn) admit(e *rpc.Event) *Call {
	r := e.Request
	call := &Call{conn: c, request: r, method: r.Method.Owner.(*method), deadline: r.Deadline}
	if r.Encoding != "" {
		call.compressor = encoding.GetCompressor(r.Encoding)
	}
	switch {
	case !c.rpc.Answerable(r.Stream): // it was reset at once
		c.rpc.Drop(r, http2.NoError)
		return nil
	case c.load.asked >= askedMost:
		c.rpc.Finish(r, tooMany, nil)
		return nil
	case r.Encoding != "" && call.compressor == nil:
		const unknown = "grpc: Decompressor is not installed for grpc-encoding %q"
		c.rpc.Finish(r, status.Newf(codes.Unimplemented, unknown, r.Encoding), nil)
		return nil
	}
	if e.Kind == rpc.Call {
		call.only, call.hasOnly, call.closed = received{data: e.Data, compressed: e.Compressed}, true, io.EOF
		if call.compressor != nil || call.method.diverted == nil { // it is read by another goroutine
			call.only.data = bytes.Clone(e.Data)
		}
	}
	call.backlog = &c.load.reads
	r.Owner, call.slot, call.asked = call, len(c.calls), len(e.Data)
	c.calls = append(c.calls, call)
	c.load.asked += call.asked
	return call
}

// forget takes a call out that is over. The connection is locked.
func (c *conn) forget(call *Call) {
	last := len(c.calls) - 1
	c.calls[call.slot], c.calls[last].slot = c.calls[last], call.slot
	c.calls[last], c.calls = nil, c.calls[:last]
	c.load.asked -= call.asked
	call.goesOn()
	call.leaves(0)
	if last == 0 && c.broken {
		c.drained.Broadcast()
	}
}

// Ready says whether the call may make an answer now. If not, it is woken when it may. bytes is
// what the answer will take, where it is made later. That counts from now on, so such a call never
// has to wait again.
//
// A call that names no bytes asks again whenever it has waited for something else, or has another
// piece to send. Once it is admitted, it has room for one more answer than the others, until it has
// sent as much. Or else those that it has woken would take the room each time.
func (c *Call) Ready(bytes int64) bool {
	b := c.backlog
	if bytes == 0 && !b.tight.Load() {
		c.admitted = true
		return true
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	unread := b.unread
	if c.admitted && bytes == 0 {
		unread -= unreadEach
	}
	if c.admitted = c.unread > 0 || !c.conn.server.full(unread); !c.admitted {
		if c.deferred == nil {
			c.deferred = b.deferred.PushBack(c)
		}
		return false
	}
	if bytes > 0 {
		c.leaves(int(min(bytes, unreadEach)))
	}
	c.goesOn()
	return true
}

// ReadyToWrite is Ready for a call that is about to be proposed, and has named no bytes so far.
func (c *Call) ReadyToWrite(bytes int64) bool {
	c.backlog = &c.conn.load.writes
	return c.Ready(bytes)
}

// Forgo takes back what Ready was told: the answer will not come soon.
func (c *Call) Forgo() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.leaves(0)
}

// leaves notes how many bytes of a call's answer wait. Watches and renewals do not count: a client
// may have thousands of such streams, and not read them for long.
func (c *Call) leaves(bytes int) {
	if bytes = min(bytes, unreadEach); c.method.Single && bytes != c.unread {
		b, s := c.backlog, c.conn.server
		s.unread.Add(int64(bytes - c.unread))
		b.unread, c.unread = b.unread+bytes-c.unread, bytes
		b.wakeFirst(s)
	}
}

// grows notes that a request is larger than it came. False: the call is refused.
func (c *Call) grows(bytes int) bool {
	l := &c.conn.load
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	l.asked, c.asked = l.asked+bytes-c.asked, bytes
	return l.asked-bytes < askedMost
}

// goesOn takes a call out of those that wait, if it is one.
func (c *Call) goesOn() {
	if c.deferred != nil {
		c.backlog.deferred.Remove(c.deferred)
		c.deferred = nil
		c.backlog.wakeFirst(c.conn.server)
	}
}

// wakeFirst wakes one call if there is room. That one wakes the next, when it goes on or ends.
func (b *backlog) wakeFirst(s *Server) {
	first := b.deferred.Front()
	b.tight.Store(b.unread > unreadEach || first != nil)
	if first != nil && !s.full(b.unread) {
		first.Value.(*Call).Wake()
	}
}
