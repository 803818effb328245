package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/web"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// pipe is the frontend.ByteStream of an in-process call, and clientStream is its other end. The
// call's brief steps run on the caller's goroutine whenever that waits for them, which saves
// starting and waking another.
//
// A finished pipe has no reference to the member. A program may keep its stream while the member
// reopens to free its old state.
type pipe struct {
	method *methodMetrics
	header metadata.MD
	peer   peerInfo
	limits sizeLimits
	// ctx is the call's context, and server ends when the server aborts its calls.
	ctx, server context.Context
	// client ends when a DirectClient is closed. It is nil for a call of the gateway.
	client context.Context
	// delivery is the HTTP request that the call is for, or nil.
	delivery *web.Delivery
	// memory is that of a large request, until the call takes it over.
	memory serve.Reservation

	// mu guards the fields below. It is not held while the call runs or is woken.
	mu      sync.Mutex
	changed sync.Cond
	// owner, running and stops are cleared when the call finishes.
	owner   frontend.Waker
	running *sync.WaitGroup
	stops   []func() bool // of followContexts
	// task is the call, if it is scheduled for one of the attendants: see attend.
	task       frontend.Task
	attendants int

	requests queue[[]byte]
	// requestErr follows the last request.
	requestErr error
	responses  queue[mem.BufferSlice]
	// responseInUse mirrors responses.full, for readers without the lock.
	responseInUse atomic.Bool
	// taken counts the response bytes that the caller has released, and lent those that it uses.
	taken               int64
	lent                int
	responded, finished bool
	status              *status.Status

	// Only the call accesses these. assembled collects the chunks of a lazily encoded response.
	out        frontend.Message
	assembled  bytes.Buffer
	handedOver bool
}

// sizeLimits are the largest requests that the server receives, and that the client sends.
type sizeLimits struct{ server, send int }

// queue holds the messages of one direction.
type queue[T any] struct {
	messages []T
	// bytes counts the messages, with their prefixes, until the receiver has released them. The
	// sender waits while that exceeds window, so a window of 0 holds one message.
	bytes, window int
}

// prefixBytes is the size of frontend.Prefix.
const prefixBytes = 5

func (q *queue[T]) full() bool { return q.bytes > q.window }

func (q *queue[T]) push(m T, size int) {
	q.messages = append(q.messages, m)
	q.bytes += prefixBytes + size
}

func (q *queue[T]) pop() T {
	m := q.messages[0]
	clear(q.messages[:1])
	if len(q.messages) == 1 {
		q.messages = q.messages[:0] // keeps its capacity
	} else {
		q.messages = q.messages[1:]
	}
	return m
}

func (p *pipe) Own(w frontend.Waker)          { p.owner = w }
func (p *pipe) Flush()                        {}
func (p *pipe) TakeMemory() serve.Reservation { return p.memory.Take() }
func (p *pipe) Field(name string) string      { return firstValue(p.header, name) }

func (p *pipe) Schedule(t frontend.Task) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.attendants == 0 {
		go t.Run()
		return
	}
	p.task = t
	p.changed.Broadcast()
}

// followContexts interrupts the call when one of its contexts ends. Most reads have finished before
// it is called.
func (p *pipe) followContexts() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.finished {
		return
	}
	caller := p.client
	if p.delivery != nil {
		caller = p.delivery.Context()
	}
	interrupt := p.interrupt
	p.stops = make([]func() bool, 0, 3)
	for _, ctx := range [...]context.Context{p.ctx, p.server, caller} {
		if ctx != nil && ctx.Done() != nil {
			p.stops = append(p.stops, context.AfterFunc(ctx, interrupt))
		}
	}
}

func (p *pipe) interrupt() {
	p.mu.Lock()
	owner := p.owner
	p.changed.Broadcast()
	p.mu.Unlock()
	if owner != nil {
		owner.Wake()
	}
}

func (p *pipe) Progress() (sent int64, blocked bool) {
	if p.delivery != nil {
		return p.delivery.Progress()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.taken, true
}

// Copies is high for the gateway, which gathers a response. The text of short fields is several
// times their size, and outgrows its buffer. A DirectClient's memory is not charged.
func (p *pipe) Copies() int64 {
	if p.client != nil {
		return 0
	}
	return 8
}

func (p *pipe) Ended() error {
	switch cmp.Or(p.callerErr(), p.server.Err()) {
	case nil:
		return nil
	case context.DeadlineExceeded:
		return call.ErrClientDeadline
	}
	return call.ErrClientGone
}

// callerErr returns a context's error once the caller has given up.
func (p *pipe) callerErr() error {
	// The gateway keeps writing after the call's deadline.
	if p.delivery != nil && p.responseInUse.Load() {
		return p.delivery.Context().Err()
	}
	if deadline, ok := p.ctx.Deadline(); ok && !time.Now().Before(deadline) {
		return context.DeadlineExceeded // its timer may be late
	}
	if p.client != nil {
		return cmp.Or(p.ctx.Err(), p.client.Err())
	}
	return p.ctx.Err()
}

// TimeLeft implements frontend.ByteStream. A JSON call counts as having no deadline.
func (p *pipe) TimeLeft() time.Duration {
	if deadline, ok := p.ctx.Deadline(); ok && p.client != nil {
		return max(time.Until(deadline), 1)
	}
	return 0
}

func (p *pipe) Receive() ([]byte, bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.requests.messages) == 0 {
		return nil, false, p.requestErr
	}
	if p.requests.full() {
		p.changed.Broadcast()
	}
	request := p.requests.pop()
	p.requests.bytes -= prefixBytes + len(request)
	return request, true, nil
}

func (p *pipe) Send(m frontend.Message) error {
	p.out = m
	p.handedOver = false
	return nil
}

// Push passes the response to the caller once it is complete. It counts as sent when it fits into
// the window. The gateway releases a response only when it is written, which the next RecvMsg or
// the end of the request shows.
func (p *pipe) Push() (port.Progress, error) {
	if !p.handedOver {
		data := p.out.Data()
		if data == nil {
			p.assembled.Grow(p.out.Remaining())
			if err := p.out.WriteSome(&p.assembled); err != nil || p.out.Remaining() > 0 {
				return port.Moving, err
			}
			data = mem.BufferSlice{mem.SliceBuffer(p.assembled.Bytes())}
		} else if p.method.kind != unaryKind && p.responses.window > 0 {
			// The stream may reuse the memory before the caller has decoded it.
			copied := data.Materialize()
			data.Free()
			data = mem.BufferSlice{mem.SliceBuffer(copied)}
		}
		p.handOver(data, p.out.Framed())
		p.out = frontend.Message{}
		p.assembled = bytes.Buffer{}
		p.handedOver = true
	}
	if p.responseInUse.Load() {
		return port.Stalled, nil
	}
	return port.Sent, nil
}

// handOver queues a response. If framed is set, data is a single buffer with several.
func (p *pipe) handOver(data mem.BufferSlice, framed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.delivery != nil && data.Len() >= web.LargeResponseBytes {
		p.delivery.Encode(p.owner.Wake)
	}
	if framed {
		for rest := data[0].ReadOnlyData(); len(rest) > 0; {
			size := int(binary.BigEndian.Uint32(rest[1:]))
			p.responses.push(mem.BufferSlice{mem.SliceBuffer(rest[prefixBytes:][:size])}, size)
			rest = rest[prefixBytes+size:]
		}
	} else {
		p.responses.push(data, data.Len())
	}
	p.responseInUse.Store(p.responses.full())
	p.responded = true
	p.changed.Broadcast()
}

func (p *pipe) Finish(s *status.Status) {
	p.memory.Release()
	p.out = frontend.Message{}
	p.assembled = bytes.Buffer{}
	evicted := errors.Is(s.Err(), serve.ErrStalled) || errors.Is(s.Err(), serve.ErrResponseDropped)
	if p.delivery != nil && evicted {
		p.delivery.Abort()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status = s
	if p.client != nil && s.Err() != nil && p.server.Err() != nil {
		p.status = status.Convert(errStopped) // clientv3 would not resume after a cancellation
	}
	p.finished = true
	p.changed.Broadcast()
	for _, stop := range p.stops {
		stop()
	}
	p.running.Done()
	p.owner = nil
	p.running = nil
	p.stops = nil
}

// Disconnect implements frontend.ByteStream. An HTTP/2 connection may carry other calls, so only a
// full member closes it.
func (p *pipe) Disconnect(_, full bool) (reconnects bool) {
	if p.delivery != nil && (full || !p.delivery.Multiplexed) {
		p.delivery.Disconnect()
	}
	return false
}

func firstValue(md metadata.MD, name string) string {
	if v := md[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}
