package apiserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/textproto"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2/hpack"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
)

// httpExchange is a non-gRPC request and its response. Its handler runs in a goroutine, with the
// semantics of net/http's HTTP/2 server.
type httpExchange struct {
	conn        *conn
	request     *frontend.Request // nil after the response; guarded by the connection's lock
	httpRequest *http.Request
	cancel      context.CancelFunc
	body        requestBody
	response    responseWriter
	// Until the handler has read half a window, its stream is paused and holds none of the
	// connection's window: it may be waiting for memory. preconsumed counts the bytes that arrived
	// meanwhile.
	paused                 bool
	preconsumed, bytesRead int
	// large is set if the body exceeds the initial window, or has no declared length.
	large bool
	meter func(buffered int64) int64 // see ResponseProgress; guarded by the connection's lock
}

// newExchange is called under the connection's lock. ended is set if the request has no body.
func (c *conn) newExchange(r *frontend.Request, noBody bool) *httpExchange {
	h := &httpExchange{conn: c, request: r}
	h.body.exchange = h
	h.response.exchange = h
	h.body.readable = make(chan struct{}, 1)
	h.body.eof = noBody
	h.response.writable = make(chan struct{}, 1)
	h.large = r.Head.Length < 0 || r.Head.Length > int64(c.front.InitialWindow())
	r.Owner = h
	h.paused = c.server.config.Budget != nil
	if h.paused {
		c.front.Pause(r.Stream, true)
	}
	return h
}

// start runs the handler in a goroutine. The caller holds the connection's lock.
func (h *httpExchange) start() {
	var err error
	h.httpRequest, err = h.newHTTPRequest()
	if err != nil {
		h.conn.front.Drop(h.request, http2.ProtocolError)
		return
	}
	h.conn.server.running.Go(h.serve)
}

func (h *httpExchange) serve() {
	finished := false
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			panic(p)
		}
		h.release(!finished)
	}()
	h.conn.scope.Plain.ServeHTTP(&h.response, h.httpRequest)
	h.response.finish()
	finished = true
}

// release frees the request's resources. If aborted is set, it resets the incomplete response.
func (h *httpExchange) release(aborted bool) {
	h.cancel()
	c := h.conn
	c.mu.Lock()
	if aborted {
		c.front.Reset(h.request.Stream, http2.InternalError)
	}
	c.front.Forget(h.request)
	h.request = nil
	c.mu.Unlock()
	c.write()
	h.body.release()
	h.response.release()
	if h.httpRequest.MultipartForm != nil {
		_ = h.httpRequest.MultipartForm.RemoveAll()
	}
}

var errUserInfo = errors.New("userinfo in the :authority header")

// newHTTPRequest converts the request header to an http.Request.
func (h *httpExchange) newHTTPRequest() (*http.Request, error) {
	head := &h.request.Head
	header := make(http.Header, len(head.Fields))
	for _, f := range head.Fields {
		header.Add(textproto.CanonicalMIMEHeaderKey(f.Name), f.Value)
	}
	if cookies := header["Cookie"]; len(cookies) > 1 {
		header.Set("Cookie", strings.Join(cookies, "; "))
	}
	if httpguts.HeaderValuesContainsToken(header["Expect"], "100-continue") {
		h.body.needsContinue = true
		header.Del("Expect")
	}
	var trailers http.Header
	for _, name := range parseTrailerNames(header["Trailer"]) {
		if trailers == nil {
			trailers = http.Header{}
		}
		trailers[name] = nil
	}
	header.Del("Trailer")
	host := head.Authority
	if host == "" {
		host = header.Get("Host")
	}
	if strings.Contains(host, "@") {
		return nil, errUserInfo
	}
	r := &http.Request{Method: head.Method, Proto: "HTTP/2.0", ProtoMajor: 2, Header: header, Host: host,
		RequestURI: head.Path, RemoteAddr: h.conn.peer.Addr.String(), ContentLength: head.Length, Body: &h.body,
		Trailer: trailers}
	if h.body.eof {
		r.ContentLength = 0
	}
	if h.conn.peer.TLS != nil {
		state := h.conn.peer.TLS.State
		r.TLS = &state
	}
	var err error
	if head.Method == http.MethodConnect {
		r.URL = &url.URL{Host: head.Authority}
		r.RequestURI = head.Authority
	} else if r.URL, err = url.ParseRequestURI(head.Path); err != nil {
		return nil, err
	}
	ctx := h.conn.ctx
	if connContext := h.conn.server.config.ConnContext; connContext != nil {
		ctx = connContext(ctx, h.conn.socket.Conn)
	}
	ctx, h.cancel = context.WithCancel(ctx)
	return r.WithContext(ctx), nil
}

// handleEvent is called under the connection's lock.
func (h *httpExchange) handleEvent(e *frontend.Event) {
	switch e.Kind {
	case frontend.Body:
		h.body.add(e)
		h.countProgress(len(e.Data))
		if h.paused {
			h.preconsumed += e.Size
			h.conn.front.Consumed(e.Request.Stream, e.Size)
		}
	case frontend.Aborted:
		h.cancel()
	}
}

// countProgress is called when bytes of the body arrive, and again when the handler reads them: on
// a starved member, bodies that have arrived keep the other handlers from running.
func (h *httpExchange) countProgress(bytes int) {
	if h.large {
		h.conn.uploadProgress.Add(int64(bytes))
	}
}

var errAborted = errors.New("http2: the client canceled the request")

// requestBody buffers a request's body. The stream's window bounds it, and reads replenish the
// window.
type requestBody struct {
	exchange      *httpExchange
	needsContinue bool          // the client waits for "100 Continue"
	readable      chan struct{} // capacity 1

	mu          sync.Mutex
	data        bytes.Buffer
	eof, closed bool
	timedOut    bool
	trailers    []hpack.HeaderField
	deadline    *time.Timer
}

func (b *requestBody) add(e *frontend.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data.Write(e.Data)
	b.eof = b.eof || e.End
	for _, f := range e.Trailers {
		b.trailers = append(b.trailers, hpack.HeaderField{Name: http.CanonicalHeaderKey(f.Name), Value: f.Value})
	}
	b.signal()
}

func (b *requestBody) signal() {
	select {
	case b.readable <- struct{}{}:
	default:
	}
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	if b.needsContinue {
		b.needsContinue = false
		b.exchange.response.sendContinue()
	}
	for {
		b.mu.Lock()
		n, _ := b.data.Read(p)
		if b.data.Len() == 0 {
			b.data = bytes.Buffer{} // a waiting request holds no buffer
		}
		eof, closed, timedOut := b.eof, b.closed, b.timedOut
		b.mu.Unlock()
		switch {
		case closed:
			b.exchange.consumed(n)
			return 0, http.ErrBodyReadAfterClose
		case n > 0 || len(p) == 0:
			b.exchange.consumed(n)
			return n, nil
		case eof:
			b.copyTrailers()
			return 0, io.EOF
		case timedOut:
			return 0, os.ErrDeadlineExceeded
		}
		select {
		case <-b.readable:
		case <-b.exchange.httpRequest.Context().Done():
			return 0, errAborted
		}
	}
}

// UploadProgress counts the bytes that the connection's large bodies move. The gateway uses it to
// distinguish a stalled client from one that is busy with other streams. It takes no lock.
func (b *requestBody) UploadProgress() int64 { return b.exchange.conn.uploadProgress.Load() }

// ResponseProgress is the reading of the request's progressMeter, or 0 once that has ended.
func (b *requestBody) ResponseProgress() int64 {
	h := b.exchange
	h.conn.mu.Lock()
	defer h.conn.mu.Unlock()
	if h.request == nil {
		return 0
	}
	if h.meter == nil {
		h.meter = h.conn.NewProgressMeter()
	}
	return h.meter(h.conn.front.Progress(h.request.Stream))
}

// copyTrailers copies the declared trailers to http.Request.Trailer.
func (b *requestBody) copyTrailers() {
	for _, f := range b.trailers {
		if _, declared := b.exchange.httpRequest.Trailer[f.Name]; declared {
			b.exchange.httpRequest.Trailer[f.Name] = append(b.exchange.httpRequest.Trailer[f.Name], f.Value)
		}
	}
	b.trailers = nil
}

// Close implements io.Closer.
func (b *requestBody) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	return nil
}

// setDeadline sets the read deadline. An expired deadline cannot be extended.
func (b *requestBody) setDeadline(deadline time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.deadline != nil {
		b.deadline.Stop()
	}
	if !deadline.IsZero() {
		b.deadline = time.AfterFunc(time.Until(deadline), func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.timedOut = true
			b.signal()
		})
	}
}

// release closes the body, and frees its buffer and timer.
func (b *requestBody) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.deadline != nil {
		b.deadline.Stop()
	}
	b.closed = true
	b.data = bytes.Buffer{}
}

// consumed returns n bytes to the client's windows.
func (h *httpExchange) consumed(n int) {
	if n == 0 {
		return
	}
	h.countProgress(n)
	h.conn.mu.Lock()
	if h.request != nil {
		preconsumed := min(n, h.preconsumed)
		h.preconsumed -= preconsumed
		h.conn.front.Consumed(h.request.Stream, n-preconsumed)
		h.bytesRead += n
		if h.paused && h.bytesRead >= h.conn.front.InitialWindow()/2 {
			h.paused = false
			h.conn.front.Pause(h.request.Stream, false)
		}
	}
	h.conn.mu.Unlock()
	h.conn.write()
}
