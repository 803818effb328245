package apiserver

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

	"github.com/detcd/detcd/node/api/http2"
)

// responseWriter is the http.ResponseWriter of an httpExchange. Only the handler uses it.
type responseWriter struct {
	exchange      *httpExchange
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
func (w *responseWriter) Header() http.Header {
	if w.header == nil {
		w.header = http.Header{}
	}
	return w.header
}

// WriteHeader implements http.ResponseWriter.
func (w *responseWriter) WriteHeader(status int) {
	if status < 100 || status > 999 {
		panic(fmt.Sprintf("invalid WriteHeader code %v", status))
	}
	switch {
	case w.status != 0:
	case status < 200:
		h := w.header.Clone()
		h.Del("Content-Length")
		w.sendHeaders(appendHeader(http2.AppendField(nil, ":status", strconv.Itoa(status)), h), false)
		w.exchange.conn.write()
	default:
		w.exchange.conn.mu.Lock()
		w.status = status
		w.exchange.conn.mu.Unlock()
		w.snapHeader = w.header.Clone()
		w.contentLength = -1
		if length := w.snapHeader.Get("Content-Length"); length != "" {
			n, err := strconv.ParseUint(length, 10, 63)
			if err != nil {
				w.snapHeader.Del("Content-Length")
			} else {
				w.contentLength = int64(n)
			}
		}
	}
}

// sendContinue sends "100 Continue". The body's reader calls it, which may be a goroutine that runs
// concurrently with the handler, or outlives it.
func (w *responseWriter) sendContinue() {
	c := w.exchange.conn
	c.mu.Lock()
	if w.status == 0 && w.exchange.request != nil {
		c.front.Headers(w.exchange.request.Stream, http2.AppendField(nil, ":status", "100"), false)
	}
	c.mu.Unlock()
	c.write()
}

// Write implements http.ResponseWriter.
func (w *responseWriter) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	if !bodyAllowed(w.status) {
		return 0, http.ErrBodyNotAllowed
	}
	w.written += int64(len(b))
	if w.contentLength >= 0 && w.written > w.contentLength {
		return 0, http.ErrContentLength
	}
	if w.buffer == nil {
		w.buffer = responseBuffers.Get().(*bufio.Writer)
		w.buffer.Reset(chunkWriter{w})
	}
	return w.buffer.Write(b)
}

func bodyAllowed(status int) bool {
	return status != http.StatusNoContent && status != http.StatusNotModified
}

// chunkWriter is the destination of responseWriter.buffer.
type chunkWriter struct{ *responseWriter }

func (w chunkWriter) Write(b []byte) (int, error) {
	if err := w.writeChunk(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Flush implements http.Flusher.
func (w *responseWriter) Flush() { _ = w.FlushError() }

// FlushError is for http.ResponseController.
func (w *responseWriter) FlushError() error {
	if w.buffer != nil && w.buffer.Buffered() > 0 {
		return w.buffer.Flush()
	}
	return w.writeChunk(nil)
}

// EnableFullDuplex is for http.ResponseController. HTTP/2 is always full duplex.
func (w *responseWriter) EnableFullDuplex() error { return nil }

// SetReadDeadline is for http.ResponseController.
func (w *responseWriter) SetReadDeadline(deadline time.Time) error {
	w.exchange.body.setDeadline(deadline)
	return nil
}

// SetWriteDeadline is for http.ResponseController. A response that is incomplete by then is reset.
func (w *responseWriter) SetWriteDeadline(deadline time.Time) error {
	if w.deadline != nil {
		w.deadline.Stop()
	}
	if !deadline.IsZero() {
		w.deadline = time.AfterFunc(time.Until(deadline), w.exchange.abort)
	}
	return nil
}

func (h *httpExchange) abort() {
	h.conn.mu.Lock()
	if h.request != nil {
		h.conn.front.Abort(h.request.Stream, http2.InternalError)
	}
	h.conn.mu.Unlock()
	h.cancel()
	h.conn.write()
}

// finish flushes the buffer, and ends the response.
func (w *responseWriter) finish() {
	w.handlerDone = true
	if w.buffer == nil || w.buffer.Buffered() == 0 || w.buffer.Flush() != nil {
		_ = w.writeChunk(nil)
	}
}

// release frees the timer and buffer after the response has ended.
func (w *responseWriter) release() {
	if w.deadline != nil {
		w.deadline.Stop()
	}
	if w.buffer != nil {
		w.buffer.Reset(nil)
		responseBuffers.Put(w.buffer)
		w.buffer = nil
	}
}

// writeChunk sends a chunk of the body. It sends the header before the first, and the trailers
// after the last.
func (w *responseWriter) writeChunk(b []byte) error {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	isHead := w.exchange.httpRequest.Method == http.MethodHead
	if !w.headerSent {
		w.headerSent = true
		w.addDefaultHeaders(b, isHead)
		end := w.handlerDone && (isHead || len(b) == 0 && !w.hasTrailers())
		w.sendHeaders(appendHeader(http2.AppendField(nil, ":status", strconv.Itoa(w.status)), w.snapHeader), end)
		if end {
			return nil
		}
	}
	if isHead {
		return w.sendData(nil, w.handlerDone)
	}
	if !w.handlerDone || !w.hasTrailers() {
		return w.sendData(b, w.handlerDone)
	}
	err := w.sendData(b, false)
	w.sendHeaders(appendHeader(nil, w.trailerFields()), true)
	return err
}

// addDefaultHeaders adds the fields that the handler has omitted. b is the start of the body.
func (w *responseWriter) addDefaultHeaders(b []byte, isHead bool) {
	h := w.snapHeader
	if h == nil {
		h = http.Header{}
		w.snapHeader = h
	}
	allowed := bodyAllowed(w.status)
	if _, set := h["Content-Length"]; !set && w.handlerDone && allowed && (len(b) > 0 || !isHead) {
		h.Set("Content-Length", strconv.Itoa(len(b)))
	}
	if _, set := h["Content-Type"]; !set && allowed && len(b) > 0 && h.Get("Content-Encoding") == "" {
		h.Set("Content-Type", http.DetectContentType(b))
	}
	if _, set := h["Date"]; !set {
		h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	w.trailerNames = parseTrailerNames(h["Trailer"])
	if h.Get("Connection") == "close" {
		w.exchange.conn.shutdown()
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
func (w *responseWriter) trailerFields() http.Header {
	all := http.Header{}
	for _, name := range w.trailerNames {
		if values, set := w.header[name]; set {
			all[name] = values
		}
	}
	for name, values := range w.header {
		if trailer, marked := strings.CutPrefix(name, http.TrailerPrefix); marked && httpguts.ValidTrailerHeader(trailer) {
			all[http.CanonicalHeaderKey(trailer)] = values
		}
	}
	return all
}

func (w *responseWriter) hasTrailers() bool { return len(w.trailerFields()) > 0 }

func (w *responseWriter) sendHeaders(block []byte, end bool) {
	c := w.exchange.conn
	c.mu.Lock()
	c.front.Headers(w.exchange.request.Stream, block, end)
	c.mu.Unlock()
}

// sendData sends a part of the body, blocking on flow control.
func (w *responseWriter) sendData(b []byte, end bool) error {
	c, id := w.exchange.conn, w.exchange.request.Stream
	for {
		c.mu.Lock()
		if c.ctx.Err() != nil || !c.front.AwaitsResponse(id) {
			if end {
				c.front.Data(id, true) // frees the request's slot
			}
			c.mu.Unlock()
			return errAborted
		}
		n := c.front.Sendable(id, len(b))
		last := n == len(b)
		c.front.Data(id, end && last, b[:n])
		b = b[n:]
		blocked := !last && c.front.SendWindow(id) == 0
		if blocked {
			c.front.WakeWhenWritable(id, signal(w.writable))
		}
		c.mu.Unlock()
		if last && w.handlerDone {
			return nil // httpExchange.release writes
		}
		c.write()
		if last {
			return nil
		}
		if blocked {
			select {
			case <-w.writable:
			case <-w.exchange.httpRequest.Context().Done():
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
