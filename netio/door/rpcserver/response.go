package rpcserver

import (
	"bufio"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/detcd/detcd/node/http2"
)

// responseWriter is the http.ResponseWriter of an httpExchange. Only the handler uses it.
type responseWriter struct {
	x             *httpExchange
	header        http.Header // the handler's map, including trailers
	status        int         // 0 until WriteHeader; set under the connection's lock
	snapHeader    http.Header // copy of header at WriteHeader
	headerSent    bool
	handlerDone   bool
	contentLength int64    // -1 if undeclared
	written       int64    // body bytes
	trailerNames  []string // from the Trailer header
	buffer        *bufio.Writer
	writable      chan struct{} // capacity 1
	deadline      *time.Timer   // write deadline
}

// responseBufferSize is how much of a response is buffered, so that a short one gets a
// Content-Length.
const responseBufferSize = 4 << 10

var responseBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, responseBufferSize) }}

// Header implements http.ResponseWriter.
func (a *responseWriter) Header() http.Header {
	if a.header == nil {
		a.header = http.Header{}
	}
	return a.header
}

// WriteHeader implements http.ResponseWriter.
func (a *responseWriter) WriteHeader(status int) {
	if status < 100 || status > 999 {
		panic(fmt.Sprintf("invalid WriteHeader code %v", status))
	}
	switch {
	case a.status != 0:
	case status < 200:
		h := a.header.Clone()
		h.Del("Content-Length")
		a.sendHeaders(appendHeader(http2.AppendField(nil, ":status", strconv.Itoa(status)), h), false)
		a.x.conn.write()
	default:
		a.x.conn.mu.Lock()
		a.status = status
		a.x.conn.mu.Unlock()
		a.snapHeader = a.header.Clone()
		a.contentLength = -1
		if length := a.snapHeader.Get("Content-Length"); length != "" {
			n, err := strconv.ParseUint(length, 10, 63)
			if err != nil {
				a.snapHeader.Del("Content-Length")
			} else {
				a.contentLength = int64(n)
			}
		}
	}
}

// sendContinue sends "100 Continue". The body's reader calls it, which may be a goroutine that runs
// concurrently with the handler, or outlives it.
func (a *responseWriter) sendContinue() {
	c := a.x.conn
	c.mu.Lock()
	if a.status == 0 && a.x.request != nil {
		c.rpc.Headers(a.x.request.Stream, http2.AppendField(nil, ":status", "100"), false)
	}
	c.mu.Unlock()
	c.write()
}

// Write implements http.ResponseWriter.
func (a *responseWriter) Write(b []byte) (int, error) {
	if a.status == 0 {
		a.WriteHeader(http.StatusOK)
	}
	if !bodyAllowed(a.status) {
		return 0, http.ErrBodyNotAllowed
	}
	a.written += int64(len(b))
	if a.contentLength >= 0 && a.written > a.contentLength {
		return 0, http.ErrContentLength
	}
	if a.buffer == nil {
		a.buffer = responseBuffers.Get().(*bufio.Writer)
		a.buffer.Reset(chunkWriter{a})
	}
	return a.buffer.Write(b)
}

func bodyAllowed(status int) bool {
	return status != http.StatusNoContent && status != http.StatusNotModified
}

// chunkWriter is the destination of responseWriter.buffer.
type chunkWriter struct{ *responseWriter }

func (p chunkWriter) Write(b []byte) (int, error) {
	if err := p.writeChunk(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Flush implements http.Flusher.
func (a *responseWriter) Flush() { _ = a.FlushError() }

// FlushError is for http.ResponseController.
func (a *responseWriter) FlushError() error {
	if a.buffer != nil && a.buffer.Buffered() > 0 {
		return a.buffer.Flush()
	}
	return a.writeChunk(nil)
}

// EnableFullDuplex is for http.ResponseController. HTTP/2 is always full duplex.
func (a *responseWriter) EnableFullDuplex() error { return nil }

// SetReadDeadline is for http.ResponseController.
func (a *responseWriter) SetReadDeadline(at time.Time) error {
	a.x.body.setDeadline(at)
	return nil
}

// SetWriteDeadline is for http.ResponseController. A response that is incomplete by then is reset.
func (a *responseWriter) SetWriteDeadline(at time.Time) error {
	if a.deadline != nil {
		a.deadline.Stop()
	}
	if !at.IsZero() {
		a.deadline = time.AfterFunc(time.Until(at), a.x.abort)
	}
	return nil
}

func (x *httpExchange) abort() {
	x.conn.mu.Lock()
	if x.request != nil {
		x.conn.rpc.GiveUp(x.request.Stream, http2.InternalError)
	}
	x.conn.mu.Unlock()
	x.cancel()
	x.conn.write()
}

// finish flushes the buffer, and ends the response.
func (a *responseWriter) finish() {
	a.handlerDone = true
	if a.buffer == nil || a.buffer.Buffered() == 0 || a.buffer.Flush() != nil {
		_ = a.writeChunk(nil)
	}
}

// release frees the timer and buffer after the response has ended.
func (a *responseWriter) release() {
	if a.deadline != nil {
		a.deadline.Stop()
	}
	if a.buffer != nil {
		a.buffer.Reset(nil)
		responseBuffers.Put(a.buffer)
		a.buffer = nil
	}
}

// writeChunk sends a chunk of the body. It sends the header before the first, and the trailers
// after the last.
func (a *responseWriter) writeChunk(b []byte) error {
	if a.status == 0 {
		a.WriteHeader(http.StatusOK)
	}
	isHead := a.x.httpRequest.Method == http.MethodHead
	if !a.headerSent {
		a.headerSent = true
		a.addDefaultHeaders(b, isHead)
		end := a.handlerDone && (isHead || len(b) == 0 && !a.hasTrailers())
		a.sendHeaders(appendHeader(http2.AppendField(nil, ":status", strconv.Itoa(a.status)), a.snapHeader), end)
		if end {
			return nil
		}
	}
	if isHead {
		return a.sendData(nil, a.handlerDone)
	}
	if !a.handlerDone || !a.hasTrailers() {
		return a.sendData(b, a.handlerDone)
	}
	err := a.sendData(b, false)
	a.sendHeaders(appendHeader(nil, a.trailerFields()), true)
	return err
}

// addDefaultHeaders adds the fields that the handler has omitted. b is the start of the body.
func (a *responseWriter) addDefaultHeaders(b []byte, isHead bool) {
	h := a.snapHeader
	if h == nil {
		h = http.Header{}
		a.snapHeader = h
	}
	allowed := bodyAllowed(a.status)
	if _, set := h["Content-Length"]; !set && a.handlerDone && allowed && (len(b) > 0 || !isHead) {
		h.Set("Content-Length", strconv.Itoa(len(b)))
	}
	if _, set := h["Content-Type"]; !set && allowed && len(b) > 0 && h.Get("Content-Encoding") == "" {
		h.Set("Content-Type", http.DetectContentType(b))
	}
	if _, set := h["Date"]; !set {
		h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	a.trailerNames = parseTrailerNames(h["Trailer"])
	if h.Get("Connection") == "close" {
		a.x.conn.shutdown()
	}
}

// parseTrailerNames parses the values of a Trailer header.
func parseTrailerNames(lines []string) (all []string) {
	for _, line := range lines {
		for name := range strings.SplitSeq(line, ",") {
			name = http.CanonicalHeaderKey(strings.TrimSpace(name))
			if httpguts.ValidTrailerHeader(name) {
				all = append(all, name)
			}
		}
	}
	return all
}

// trailerFields returns the trailers that the handler has declared, or marked with
// http.TrailerPrefix.
func (a *responseWriter) trailerFields() http.Header {
	all := http.Header{}
	for _, name := range a.trailerNames {
		if values, set := a.header[name]; set {
			all[name] = values
		}
	}
	for name, values := range a.header {
		if trailer, marked := strings.CutPrefix(name, http.TrailerPrefix); marked && httpguts.ValidTrailerHeader(trailer) {
			all[http.CanonicalHeaderKey(trailer)] = values
		}
	}
	return all
}

func (a *responseWriter) hasTrailers() bool { return len(a.trailerFields()) > 0 }

func (a *responseWriter) sendHeaders(block []byte, end bool) {
	c := a.x.conn
	c.mu.Lock()
	c.rpc.Headers(a.x.request.Stream, block, end)
	c.mu.Unlock()
}

// sendData sends a part of the body, blocking on flow control.
func (a *responseWriter) sendData(b []byte, end bool) error {
	c, id := a.x.conn, a.x.request.Stream
	for {
		c.mu.Lock()
		if c.ctx.Err() != nil || !c.rpc.Answerable(id) {
			if end {
				c.rpc.Data(id, true) // frees the request's slot
			}
			c.mu.Unlock()
			return errAborted
		}
		n := c.front.Room(id, len(b))
		last := n == len(b)
		c.rpc.Data(id, end && last, b[:n])
		b = b[n:]
		full := !last && c.rpc.Room(id) == 0
		if full {
			c.front.Await(id, signal(a.writable))
		}
		c.mu.Unlock()
		if last && a.handlerDone {
			return nil // httpExchange.release writes
		}
		c.write()
		if last {
			return nil
		}
		if full {
			select {
			case <-a.writable:
			case <-a.x.httpRequest.Context().Done():
			}
		}
	}
}

// appendHeader appends the valid fields of h, sorted by name.
func appendHeader(block []byte, h http.Header) []byte {
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if !httpguts.ValidHeaderFieldName(name) || hopByHop[name] {
			continue
		}
		for _, v := range h[name] {
			if httpguts.ValidHeaderFieldValue(v) {
				block = http2.AppendField(block, strings.ToLower(name), v)
			}
		}
	}
	return block
}

// hopByHop lists the connection-specific fields of HTTP/1.
var hopByHop = map[string]bool{"Connection": true, "Proxy-Connection": true, "Transfer-Encoding": true,
	"Upgrade": true, "Keep-Alive": true}
