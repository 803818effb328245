package web

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/api/serve"
)

// Delivery is the state that an HTTP request shares with its call. The gateway encodes and writes a
// response after the call has produced it, so the call keeps its memory reserved until then. The
// methods are safe for concurrent use, but only the handler may call Transcode and ReleaseText.
type Delivery struct {
	// Request is the memory of the body. It belongs to the handler, until the call takes it over.
	Request serve.Reservation
	// Decoded is the memory of the message that the handler decodes from a single-message body. The
	// call decodes a copy under its own reservation, so this one ends when the call begins.
	Decoded serve.Reservation
	// Header is the memory of a large HTTP/1 header.
	Header serve.Reservation
	// StreamProgress, unless nil, measures the progress of an HTTP/2 response.
	StreamProgress func() int64
	// Conn, unless nil, is the connection that Disconnect closes. Closing it must not block.
	Conn io.Closer
	// Multiplexed is set if Conn is shared with other requests.
	Multiplexed bool

	ctx    context.Context
	cancel context.CancelFunc

	response responseText

	written  atomic.Int64
	encoding atomic.Bool
	wake     atomic.Pointer[func()]

	mu      sync.Mutex
	control *http.ResponseController // nil once the handler has returned
	// taken is set once the call has begun, and evicted if the body stalled before that.
	taken, evicted bool
}

// LargeResponseBytes is the size from which a response takes noticeable time to encode and write.
const LargeResponseBytes = 64 << 10

type contextKey struct{}

// NewDelivery returns a delivery, and a context that carries it.
func NewDelivery(ctx context.Context, w http.ResponseWriter) (*Delivery, context.Context) {
	d := &Delivery{control: http.NewResponseController(w)}
	d.ctx, d.cancel = context.WithCancel(ctx)
	return d, context.WithValue(ctx, contextKey{}, d)
}

// Context returns a context that ends when nothing more is written. The call's context may reach
// its deadline earlier.
func (d *Delivery) Context() context.Context { return d.ctx }

// DeliveryFrom returns the delivery of a context, or nil.
func DeliveryFrom(ctx context.Context) *Delivery {
	d, _ := ctx.Value(contextKey{}).(*Delivery)
	return d
}

// Encode records that a large response is being encoded, which does not count as a client stall.
// From now on, wake is called when encoding ends, and when a large write has progressed.
func (d *Delivery) Encode(wake func()) {
	d.encoding.Store(true)
	d.wake.Store(&wake)
}

// Wrote records the bytes that the client has accepted. 0 marks the start of a write.
func (d *Delivery) Wrote(bytes int) {
	d.written.Add(int64(bytes))
	encoded := d.encoding.Swap(false)
	if wake := d.wake.Load(); wake != nil && (encoded || bytes >= LargeResponseBytes) {
		(*wake)()
	}
}

// Progress implements part of serve.Transport.
func (d *Delivery) Progress() (sent int64, blocked bool) {
	if d.StreamProgress != nil {
		return d.StreamProgress(), !d.encoding.Load()
	}
	return d.written.Load(), !d.encoding.Load()
}

// TakeRequest transfers the body's reservation to the call. If the body was evicted, the call must
// not begin, as its connection may be closed.
func (d *Delivery) TakeRequest() (memory serve.Reservation, ok bool) {
	d.Decoded.Release()
	d.Request.Resume()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.evicted {
		return memory, false
	}
	d.taken = true
	return d.Request.Take(), true
}

// EvictRequest ends the read of a body that has stalled, unless its call has begun meanwhile.
func (d *Delivery) EvictRequest() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.control != nil && !d.taken {
		d.evicted = true
		_ = d.control.SetReadDeadline(time.Now())
	}
}

// Evicted reports whether EvictRequest has had an effect.
func (d *Delivery) Evicted() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.evicted
}

// Abort ends the write of a response that has stalled.
func (d *Delivery) Abort() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.control != nil {
		_ = d.control.SetWriteDeadline(time.Now())
	}
}

// Disconnect closes Conn without a response.
func (d *Delivery) Disconnect() {
	if d.Conn != nil {
		_ = d.Conn.Close() // the client may have closed it
	}
}

// Close is called by the handler before it returns.
func (d *Delivery) Close() {
	d.mu.Lock()
	d.control = nil
	d.mu.Unlock()
	d.Request.Release()
	d.Decoded.Release()
	d.Header.Release()
	d.ReleaseText()
	d.cancel()
}
