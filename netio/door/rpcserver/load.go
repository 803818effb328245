package rpcserver

import (
	"bytes"
	"container/list"
	"io"
	"math"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/rpc"
)

// What one connection may have under way. docs/operations.md states these.
const (
	// With unreadMost bytes of answers that wait for their client, calls wait before they make
	// more. An answer counts for unreadEach at most: a larger one has asked for its memory, and a
	// few clients behind a proxy that have stopped must not stop the others.
	unreadMost, unreadEach = 64 << 20, 1 << 20
	// Under a memory limit they take no more than this part of it, but some always fit.
	unreadPart, unreadLeast = 16, 8 << 20
	// When all connections together have so many times that, each may have only unreadEach. No
	// connection is woken by another one, so they look again after crowdedLook.
	crowdedAt, crowdedLook = 4, 20 * time.Millisecond
	// Beyond askedMost bytes of requests under way, a new call is refused.
	askedMost = 512 << 20
)

var tooMany = status.New(codes.Unavailable,
	"detcd: too many calls are under way on this connection: read their answers, and try again")

// load is what the calls of a connection take. The connection's lock guards it.
type load struct {
	asked, unread int
	// most is the bound of unread.
	most int
	// all is the sum of unread over all connections; nil where memory has no limit.
	all *atomic.Int64
	// looks says that a timer is set, since the server is crowded.
	looks bool
	// deferred are the calls that wait until unread is less, the oldest first.
	deferred list.List
	// tight says that it has to be looked at. It is read without the lock.
	tight atomic.Bool
}

// bound goes by the memory limit as the connection begins.
func (l *load) bound(s *Server) {
	l.most = unreadMost
	if s.config.MemoryLimit == nil {
		return
	}
	if limit := s.config.MemoryLimit(); limit < math.MaxInt64 {
		l.most, l.all = int(min(max(limit/unreadPart, unreadLeast), unreadMost)), &s.unread
	}
}

// full says that calls have to wait before they make an answer.
func (l *load) full() bool { return l.unread >= l.most || l.crowded() }

func (l *load) crowded() bool {
	return l.all != nil && l.unread > unreadEach && l.all.Load() >= crowdedAt*int64(l.most)
}

// lookLater wakes a call that waits for other connections. The connection is locked.
func (c *conn) lookLater() {
	if l := &c.load; !l.looks && l.all != nil && l.deferred.Len() > 0 {
		l.looks = true
		time.AfterFunc(crowdedLook, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			l.looks = false
			l.wakeFirst()
			c.lookLater()
		})
	}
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
	c.load.goesOn(call)
	c.load.leaves(call, 0)
	if last == 0 && c.broken {
		c.drained.Broadcast()
	}
}

// Ready says whether the call may make an answer now. If not, it is woken when it may. bytes is
// what the answer will take, where it is made later. That counts from now on, so such a call never
// has to wait again.
func (c *Call) Ready(bytes int64) bool {
	l := &c.conn.load
	if bytes == 0 && !l.tight.Load() {
		return true
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.unread == 0 && l.full() {
		if c.deferred == nil {
			c.deferred = l.deferred.PushBack(c)
		}
		c.conn.lookLater()
		return false
	}
	if bytes > 0 {
		l.leaves(c, int(min(bytes, unreadEach)))
	}
	l.goesOn(c)
	return true
}

// Forgo takes back what Ready was told: the answer will not come soon.
func (c *Call) Forgo() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.conn.load.leaves(c, 0)
}

// leaves notes how many bytes of a call's answer wait. Watches and renewals do not count: a client
// may have thousands of such streams, and not read them for long.
func (l *load) leaves(c *Call, bytes int) {
	if bytes = min(bytes, unreadEach); c.method.Single && bytes != c.unread {
		if l.all != nil {
			l.all.Add(int64(bytes - c.unread))
		}
		l.unread, c.unread = l.unread+bytes-c.unread, bytes
		l.wakeFirst()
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
func (l *load) goesOn(c *Call) {
	if c.deferred != nil {
		l.deferred.Remove(c.deferred)
		c.deferred = nil
		l.wakeFirst()
	}
}

// wakeFirst wakes one call if there is room. That one wakes the next, when it goes on or ends.
func (l *load) wakeFirst() {
	first := l.deferred.Front()
	l.tight.Store(l.unread >= l.most || l.all != nil && l.unread > unreadEach || first != nil)
	if first != nil && !l.full() {
		first.Value.(*Call).Wake()
	}
}
