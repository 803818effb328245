package web

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"

	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
)

// bodyCopies is a JSON request's memory as a multiple of its length: the decoder's buffer grows by
// doubling, and the message is encoded and decoded again.
const bodyCopies = 4

// bodyMemory reserves the memory of a large request before it is read.
type bodyMemory struct {
	budget   *serve.Budget
	delivery *Delivery
	ctx      context.Context
	client   string
	// window is how much a client can send while it waits. With HTTP/1 that stays in the kernel.
	window int64
	// size is the declared length, or else the limit. read counts the bytes received.
	size, read int64
	declared   bool
	granted    chan struct{}
	socket     *io.PipeReader // the body, if it comes from a websocket
	shared     multiplexed    // nil unless other requests can share the connection

	// mu guards the rest. While reading is set, it also guards read and the reservation.
	mu sync.Mutex
	// reading is set while the handler waits for the client. An eviction at another time is
	// ignored: the member itself is slow.
	reading bool
	// timerRunning is set while the stall timer runs. lastProgress is the progress at its start.
	timerRunning bool
	lastProgress int64
}

// multiplexed is a request body on an HTTP/2 connection. A client spreads its bandwidth over its
// streams, so one of them has stalled only if the connection has.
type multiplexed interface {
	// UploadProgress grows with the bytes that the connection's large bodies move.
	UploadProgress() int64
	// ResponseProgress grows while the client reads, even if other responses have their turn.
	ResponseProgress() int64
}

// minProgress is how many bytes restart the stall timeout.
const minProgress = 16 << 10

// newDelivery sets up the memory accounting of a request and its response.
func (s *Server) newDelivery(
	w http.ResponseWriter, r *http.Request, limit int64,
) (*http.Request, *bodyMemory) {
	d, ctx := NewDelivery(r.Context(), w)
	d.response.lines = &s.lines
	// A browser has no other endpoint, and can show an error.
	if conn, ok := ctx.Value(connKey{}).(net.Conn); ok && r.Header.Get("Origin") == "" {
		d.Conn = conn
		if tlsConn := listen.TLS(conn); tlsConn != nil {
			d.Conn = tlsConn.NetConn() // closing TLS would write to it
		}
	}
	m := &bodyMemory{
		budget: s.config.Budget, delivery: d, ctx: ctx, client: listen.ClientKeyOfHost(hostOf(r.RemoteAddr)),
		size: limit, declared: r.ContentLength >= 0,
	}
	if r.ProtoMajor > 1 {
		d.Multiplexed = true
		m.window = int64(frontend.Windows().InitialWindow)
	}
	m.socket, _ = r.Body.(*io.PipeReader)
	m.shared, _ = r.Body.(multiplexed)
	if m.shared != nil {
		d.StreamProgress = m.shared.ResponseProgress
	}
	if m.declared {
		m.size = min(r.ContentLength, limit)
	}
	return r.WithContext(ctx), m
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // a Unix socket has none
	return host
}

// Wake implements serve.Owner.
func (m *bodyMemory) Wake() { close(m.granted) }

// Evict implements serve.Owner. Its caller may hold the lock of an HTTP/2 connection.
func (m *bodyMemory) Evict() {
	if !m.confirmStall() {
		return
	}
	m.budget.Evicted.Add(1)
	m.budget.Refuse(m.client, m.size)
	go func() {
		m.delivery.EvictRequest()
		if m.socket != nil && m.delivery.Evicted() {
			_ = m.socket.Close() // it has no deadlines
		}
	}()
}

// confirmStall reports whether the client caused an expired stall timeout. Otherwise the timeout
// restarts, now or at the next read.
func (m *bodyMemory) confirmStall() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case !m.reading:
		m.timerRunning = false
	case m.progress()-m.lastProgress >= minProgress:
		m.restartTimeout()
	default:
		return true
	}
	return false
}

func (m *bodyMemory) progress() int64 {
	if m.shared != nil {
		return m.shared.UploadProgress()
	}
	return m.read
}

func (m *bodyMemory) restartTimeout() {
	m.timerRunning = true
	m.lastProgress = m.progress()
	m.delivery.Request.Resume()
	m.delivery.Request.Stall(m, m.client, m.lastProgress)
}

func (m *bodyMemory) evicted() bool { return m != nil && m.granted != nil && m.delivery.Evicted() }

// beforeRead reserves memory if necessary. A non-nil status ends the request.
func (m *bodyMemory) beforeRead() *status.Status {
	r := &m.delivery.Request
	size := m.size
	if !m.declared && (m.window == 0 || m.read < m.window/8) { // before its window opens
		size = m.read
	}
	if m.granted == nil && m.budget.IsLarge(size) {
		m.granted = make(chan struct{})
		claim := m.budget.RequestClaim(bodyCopies * m.size)
		claim.Client = m.client
		claim.Owner = m
		claim.Mode = serve.Wait
		claim.Upload = true
		if m.shared != nil {
			claim.Connection = m.ctx.Value(connKey{})
		}
		if !m.budget.Reserve(r, claim) {
			var window serve.Reservation
			defer window.Release()
			claim = serve.Claim{Share: serve.Writes, Bytes: m.window, Mode: serve.NoWait, Client: m.client}
			if m.window > 0 && !m.budget.Reserve(&window, claim) {
				m.budget.Refuse(m.client, m.size)
				return status.Convert(core.ErrNotProposable)
			}
			select {
			case <-m.granted:
			case <-m.ctx.Done():
				return status.FromContextError(m.ctx.Err())
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reading = true
	if m.granted != nil && (!m.timerRunning || m.progress()-m.lastProgress >= minProgress) {
		m.restartTimeout()
	}
	return nil
}

// afterRead must follow a successful beforeRead, before the handler touches the reservation again.
func (m *bodyMemory) afterRead(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reading = false
	m.read += int64(bytes)
}

// meteredWriter reports the progress of a response to its call.
type meteredWriter struct {
	http.ResponseWriter
	delivery *Delivery
}

// Unwrap lets http.ResponseController flush.
func (w meteredWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements http.ResponseWriter. Some clients treat each write of a stream as one object, so
// only a unary response is written in chunks.
func (w meteredWriter) Write(p []byte) (written int, err error) {
	w.delivery.Wrote(0)
	_, isWebsocket := w.ResponseWriter.(*websocketWriter)
	whole := isWebsocket || w.Header().Get("Transfer-Encoding") != ""
	for {
		chunk := p[written:]
		if !whole {
			chunk = chunk[:min(len(chunk), LargeResponseBytes)]
		}
		n, err := w.ResponseWriter.Write(chunk)
		w.delivery.Wrote(n)
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// freeBytes is how large a header may be, and how much a message may grow, without a reservation.
const freeBytes = 4 << 10

// reserveHeader charges an HTTP/1 header. An HTTP/2 connection charges its own.
func (m *bodyMemory) reserveHeader(r *http.Request) (held bool) {
	const fieldBytes = 64 // in an http.Header
	bytes := len(r.RequestURI) + len(r.Host) - freeBytes
	for name, values := range r.Header {
		for _, value := range values {
			bytes += fieldBytes + len(name) + len(value)
		}
	}
	return r.ProtoMajor > 1 || bytes <= 0 ||
		m.budget.ReserveInput(&m.delivery.Header, int64(bytes), m.client)
}

// Grant is the serve.Owner of a reservation that never stalls.
type Grant chan struct{}

// Wake closes g.
func (g Grant) Wake() { close(g) }

// Evict implements serve.Owner.
func (Grant) Evict() {}

// reserveDecoded waits until r holds the memory for decoding a message.
func (m *bodyMemory) reserveDecoded(r *serve.Reservation, bytes int64) error {
	if bytes <= freeBytes {
		return nil
	}
	for granted := make(Grant); ; {
		held, err := m.budget.ReserveDecoded(r, serve.Writes, bytes, m.client, granted)
		if held || err != nil {
			return err
		}
		select {
		case <-granted:
		case <-m.ctx.Done():
			return status.FromContextError(m.ctx.Err()).Err()
		}
	}
}

// minOpsLimit is the shortest list for which a transaction is refused before decoding. The admitter
// checks shorter ones, so that its errors come in the usual order.
const minOpsLimit = 10_000

// measureJSON estimates the memory that valid JSON takes as a message, besides its strings: "{},"
// becomes over a hundred bytes. It also returns the length of the longest array or object.
func measureJSON(text []byte) (growth int64, longest int) {
	const objectBytes, elementBytes = 128, 24
	var commas [64]int // of the open arrays and objects; deeper ones share the last
	depth := 0
	for i := 0; i < len(text); i++ {
		switch b := text[i]; {
		case b == '"':
			i = endOfString(text, i)
		case b == '{':
			growth += objectBytes
			depth++
		case b == '[':
			depth++
		case b == ']' || b == '}':
			commas[min(depth, len(commas)-1)] = 0
			depth--
		case b == ',':
			growth += elementBytes
			n := &commas[min(depth, len(commas)-1)]
			*n++
			longest = max(longest, *n+1)
		}
	}
	return growth, longest
}

// endOfString returns the index of the quote that closes the one at start.
func endOfString(text []byte, start int) int {
	for end := start; ; {
		distance := bytes.IndexByte(text[end+1:], '"')
		if distance < 0 {
			return len(text)
		}
		end += 1 + distance
		backslashes := 0
		for text[end-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return end
		}
	}
}
