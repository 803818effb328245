package rpcserver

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

	"github.com/detcd/detcd/node/http2"
	"github.com/detcd/detcd/node/rpc"
)

// exchange is an HTTP request that is no gRPC, and its answer. Its handler has a goroutine, and sees
// what it would see with the HTTP/2 server of net/http.
type exchange struct {
	conn    *conn
	request *rpc.Request // nil: the answer has ended. The connection's lock guards it.
	asked   *http.Request
	cancel  context.CancelFunc
	body    body
	answer  answer
	// Until the handler has read half a window, its stream is paused and takes none of the
	// connection's window: it may be waiting for memory. prepaid is what has come meanwhile.
	paused        bool
	prepaid, read int
	// large is set if the body exceeds the initial window, or has no declared length.
	large bool
}

// newExchange is called under the connection's lock. ended says that the request has no body.
func (c *conn) newExchange(r *rpc.Request, ended bool) *exchange {
	x := &exchange{conn: c, request: r}
	x.body.x, x.answer.x = x, x
	x.body.news, x.body.ended = make(chan struct{}, 1), ended
	x.answer.room = make(chan struct{}, 1)
	x.large = r.Head.Length < 0 || r.Head.Length > int64(c.rpc.InitialWindow())
	r.Owner = x
	if x.paused = c.server.config.Budget != nil; x.paused {
		c.rpc.Pause(r.Stream, true)
	}
	return x
}

// start has the handler serve the request. The connection is locked.
func (x *exchange) start() {
	var err error
	if x.asked, err = x.parse(); err != nil {
		x.conn.rpc.Drop(x.request, http2.ProtocolError)
		return
	}
	x.conn.server.running.Go(x.serve)
}

func (x *exchange) serve() {
	finished := false
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			panic(p)
		}
		x.leave(!finished)
	}()
	x.conn.open.Plain.ServeHTTP(&x.answer, x.asked)
	x.answer.finish()
	finished = true
}

// leave gives back what the request has held. cut says that its answer has no end.
func (x *exchange) leave(cut bool) {
	x.cancel()
	c := x.conn
	c.mu.Lock()
	if cut {
		c.rpc.Reset(x.request.Stream, http2.InternalError)
	}
	c.rpc.Forget(x.request)
	x.request = nil
	c.mu.Unlock()
	c.write()
	x.body.leave()
	x.answer.leave()
	if x.asked.MultipartForm != nil {
		_ = x.asked.MultipartForm.RemoveAll()
	}
}

var errUserInfo = errors.New("userinfo in the :authority header")

// parse makes what a handler knows requests by.
func (x *exchange) parse() (*http.Request, error) {
	head := &x.request.Head
	header := make(http.Header, len(head.Fields))
	for _, f := range head.Fields {
		header.Add(textproto.CanonicalMIMEHeaderKey(f.Name), f.Value)
	}
	if cookies := header["Cookie"]; len(cookies) > 1 {
		header.Set("Cookie", strings.Join(cookies, "; "))
	}
	if httpguts.HeaderValuesContainsToken(header["Expect"], "100-continue") {
		x.body.awaited = true
		header.Del("Expect")
	}
	var trailers http.Header
	for _, name := range names(header["Trailer"]) {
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
		RequestURI: head.Path, RemoteAddr: x.conn.peer.Addr.String(), ContentLength: head.Length, Body: &x.body,
		Trailer: trailers}
	if x.body.ended {
		r.ContentLength = 0
	}
	if x.conn.peer.TLS != nil {
		state := x.conn.peer.TLS.State
		r.TLS = &state
	}
	var err error
	if head.Method == http.MethodConnect {
		r.URL, r.RequestURI = &url.URL{Host: head.Authority}, head.Authority
	} else if r.URL, err = url.ParseRequestURI(head.Path); err != nil {
		return nil, err
	}
	ctx := x.conn.ctx
	if change := x.conn.server.config.ConnContext; change != nil {
		ctx = change(ctx, x.conn.socket.Conn)
	}
	ctx, x.cancel = context.WithCancel(ctx)
	return r.WithContext(ctx), nil
}

// take is called under the connection's lock.
func (x *exchange) take(e *rpc.Event) {
	switch e.Kind {
	case rpc.Body:
		x.body.add(e)
		x.countProgress(len(e.Data))
		if x.paused {
			x.prepaid += e.Size
			x.conn.rpc.Consumed(e.Request.Stream, e.Size)
		}
	case rpc.Aborted:
		x.cancel()
	}
}

// countProgress is called when bytes of the body arrive, and again when the handler reads them: on
// a starved member, bodies that have arrived keep the other handlers from running.
func (x *exchange) countProgress(bytes int) {
	if x.large {
		x.conn.uploadProgress.Add(int64(bytes))
	}
}

var errAborted = errors.New("http2: the client canceled the request")

// body is what comes of a request's body. The client may send as much as its window allows; what was
// read makes room for more.
type body struct {
	x       *exchange
	awaited bool          // the client sends it once it is told to
	news    chan struct{} // capacity 1

	mu            sync.Mutex
	data          bytes.Buffer
	ended, closed bool
	late          bool // the deadline is over
	trailers      []hpack.HeaderField
	deadline      *time.Timer
}

func (b *body) add(e *rpc.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data.Write(e.Data)
	b.ended = b.ended || e.End
	for _, f := range e.Trailers {
		b.trailers = append(b.trailers, hpack.HeaderField{Name: http.CanonicalHeaderKey(f.Name), Value: f.Value})
	}
	b.signal()
}

func (b *body) signal() {
	select {
	case b.news <- struct{}{}:
	default:
	}
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	if b.awaited {
		b.awaited = false
		b.x.answer.proceed()
	}
	for {
		b.mu.Lock()
		n, _ := b.data.Read(p)
		if b.data.Len() == 0 {
			b.data = bytes.Buffer{} // a request that waits for more needs no memory for it
		}
		ended, closed, late := b.ended, b.closed, b.late
		b.mu.Unlock()
		switch {
		case closed:
			b.x.consumed(n)
			return 0, http.ErrBodyReadAfterClose
		case n > 0 || len(p) == 0:
			b.x.consumed(n)
			return n, nil
		case ended:
			b.nameTrailers()
			return 0, io.EOF
		case late:
			return 0, os.ErrDeadlineExceeded
		}
		select {
		case <-b.news:
		case <-b.x.asked.Context().Done():
			return 0, errAborted
		}
	}
}

// UploadProgress grows with the bytes that the connection's large bodies move. The gateway uses it
// to tell a stalled client from one that is busy with its other streams. It takes no lock.
func (b *body) UploadProgress() int64 { return b.x.conn.uploadProgress.Load() }

// nameTrailers puts the trailers that the client has declared to where the handler finds them.
func (b *body) nameTrailers() {
	for _, f := range b.trailers {
		if _, declared := b.x.asked.Trailer[f.Name]; declared {
			b.x.asked.Trailer[f.Name] = append(b.x.asked.Trailer[f.Name], f.Value)
		}
	}
	b.trailers = nil
}

// Close implements io.Closer.
func (b *body) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	return nil
}

// expire sets until when reading waits for more. It can't be taken back once it is over.
func (b *body) expire(at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.deadline != nil {
		b.deadline.Stop()
	}
	if !at.IsZero() {
		b.deadline = time.AfterFunc(time.Until(at), func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.late = true
			b.signal()
		})
	}
}

// leave is called when nobody will read any more.
func (b *body) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.deadline != nil {
		b.deadline.Stop()
	}
	b.closed = true
	b.data = bytes.Buffer{}
}

// consumed lets the client send as many bytes more.
func (x *exchange) consumed(n int) {
	if n == 0 {
		return
	}
	x.countProgress(n)
	x.conn.mu.Lock()
	if x.request != nil {
		paid := min(n, x.prepaid)
		x.prepaid -= paid
		x.conn.rpc.Consumed(x.request.Stream, n-paid)
		if x.read += n; x.paused && x.read >= x.conn.rpc.InitialWindow()/2 {
			x.paused = false
			x.conn.rpc.Pause(x.request.Stream, false)
		}
	}
	x.conn.mu.Unlock()
	x.conn.write()
}
