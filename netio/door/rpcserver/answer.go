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

// answer is the http.ResponseWriter of an exchange. It belongs to the handler.
type answer struct {
	x        *exchange
	header   http.Header // the handler's, trailers included
	status   int         // 0: the handler has not said it. It is set under the connection's lock.
	said     http.Header // header, as it was when status was said
	sent     bool        // status and said have left
	over     bool        // the handler has returned
	declared int64       // the length that the handler has declared, or -1
	length   int64       // what it has written
	trailers []string    // their names, as far as they are known
	buffer   *bufio.Writer
	room     chan struct{} // capacity 1: the client takes more
	deadline *time.Timer   // for writing
}

// heldBack is how much of an answer is held back: a short one has its length declared.
const heldBack = 4 << 10

var buffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, heldBack) }}

// Header implements http.ResponseWriter.
func (a *answer) Header() http.Header {
	if a.header == nil {
		a.header = http.Header{}
	}
	return a.header
}

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) {
	if status < 100 || status > 999 {
		panic(fmt.Sprintf("invalid WriteHeader code %v", status))
	}
	switch {
	case a.status != 0:
	case status < 200:
		h := a.header.Clone()
		h.Del("Content-Length")
		a.headers(appendHeader(http2.AppendField(nil, ":status", strconv.Itoa(status)), h), false)
		a.x.conn.write()
	default:
		a.x.conn.mu.Lock()
		a.status = status
		a.x.conn.mu.Unlock()
		a.said, a.declared = a.header.Clone(), -1
		if length := a.said.Get("Content-Length"); length != "" {
			n, err := strconv.ParseUint(length, 10, 63)
			if err != nil {
				a.said.Del("Content-Length")
			} else {
				a.declared = int64(n)
			}
		}
	}
}

// proceed tells a client to send its body that waits for the word. Whoever reads the body calls it,
// and that may be a goroutine which runs beside the handler, or outlives it.
func (a *answer) proceed() {
	c := a.x.conn
	c.mu.Lock()
	if a.status == 0 && a.x.request != nil {
		c.rpc.Headers(a.x.request.Stream, http2.AppendField(nil, ":status", "100"), false)
	}
	c.mu.Unlock()
	c.write()
}

// Write implements http.ResponseWriter.
func (a *answer) Write(b []byte) (int, error) {
	if a.status == 0 {
		a.WriteHeader(http.StatusOK)
	}
	if !bodyAllowed(a.status) {
		return 0, http.ErrBodyNotAllowed
	}
	if a.length += int64(len(b)); a.declared >= 0 && a.length > a.declared {
		return 0, http.ErrContentLength
	}
	if a.buffer == nil {
		a.buffer = buffers.Get().(*bufio.Writer)
		a.buffer.Reset(piece{a})
	}
	return a.buffer.Write(b)
}

func bodyAllowed(status int) bool {
	return status != http.StatusNoContent && status != http.StatusNotModified
}

// piece takes what buffer does not hold back any more.
type piece struct{ *answer }

func (p piece) Write(b []byte) (int, error) {
	if err := p.send(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Flush implements http.Flusher.
func (a *answer) Flush() { _ = a.FlushError() }

// FlushError is for http.ResponseController.
func (a *answer) FlushError() error {
	if a.buffer != nil && a.buffer.Buffered() > 0 {
		return a.buffer.Flush()
	}
	return a.send(nil)
}

// EnableFullDuplex is for http.ResponseController. HTTP/2 always has it.
func (a *answer) EnableFullDuplex() error { return nil }

// SetReadDeadline is for http.ResponseController.
func (a *answer) SetReadDeadline(at time.Time) error {
	a.x.body.expire(at)
	return nil
}

// SetWriteDeadline is for http.ResponseController. An answer that is not over by then is cut off.
func (a *answer) SetWriteDeadline(at time.Time) error {
	if a.deadline != nil {
		a.deadline.Stop()
	}
	if !at.IsZero() {
		a.deadline = time.AfterFunc(time.Until(at), a.x.giveUp)
	}
	return nil
}

func (x *exchange) giveUp() {
	x.conn.mu.Lock()
	if x.request != nil {
		x.conn.rpc.GiveUp(x.request.Stream, http2.InternalError)
	}
	x.conn.mu.Unlock()
	x.cancel()
	x.conn.write()
}

// finish sends what was held back, and ends the answer.
func (a *answer) finish() {
	a.over = true
	if a.buffer == nil || a.buffer.Buffered() == 0 || a.buffer.Flush() != nil {
		_ = a.send(nil)
	}
}

// leave is called when the answer has ended.
func (a *answer) leave() {
	if a.deadline != nil {
		a.deadline.Stop()
	}
	if a.buffer != nil {
		a.buffer.Reset(nil)
		buffers.Put(a.buffer)
		a.buffer = nil
	}
}

// send sends a piece of the answer, the header before the first one, and the trailers behind the last.
func (a *answer) send(b []byte) error {
	if a.status == 0 {
		a.WriteHeader(http.StatusOK)
	}
	bare := a.x.asked.Method == http.MethodHead
	if !a.sent {
		a.sent = true
		a.complete(b, bare)
		end := a.over && (bare || len(b) == 0 && !a.hasTrailers())
		a.headers(appendHeader(http2.AppendField(nil, ":status", strconv.Itoa(a.status)), a.said), end)
		if end {
			return nil
		}
	}
	if bare {
		return a.data(nil, a.over)
	}
	if !a.over || !a.hasTrailers() {
		return a.data(b, a.over)
	}
	err := a.data(b, false)
	a.headers(appendHeader(nil, a.named()), true)
	return err
}

// complete adds to the header what the handler has left to the server. b is how the body begins.
func (a *answer) complete(b []byte, bare bool) {
	h := a.said
	if h == nil {
		h = http.Header{}
		a.said = h
	}
	allowed := bodyAllowed(a.status)
	if _, set := h["Content-Length"]; !set && a.over && allowed && (len(b) > 0 || !bare) {
		h.Set("Content-Length", strconv.Itoa(len(b)))
	}
	if _, set := h["Content-Type"]; !set && allowed && len(b) > 0 && h.Get("Content-Encoding") == "" {
		h.Set("Content-Type", http.DetectContentType(b))
	}
	if _, set := h["Date"]; !set {
		h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	a.trailers = names(h["Trailer"])
	if h.Get("Connection") == "close" {
		a.x.conn.shutdown()
	}
}

// names reads the names of trailers.
func names(lines []string) (all []string) {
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

// named returns the trailers: those whose names the handler has declared, and those that it has
// marked by http.TrailerPrefix.
func (a *answer) named() http.Header {
	all := http.Header{}
	for _, name := range a.trailers {
		if values, set := a.header[name]; set {
			all[name] = values
		}
	}
	for name, values := range a.header {
		if bare, marked := strings.CutPrefix(name, http.TrailerPrefix); marked && httpguts.ValidTrailerHeader(bare) {
			all[http.CanonicalHeaderKey(bare)] = values
		}
	}
	return all
}

func (a *answer) hasTrailers() bool { return len(a.named()) > 0 }

func (a *answer) headers(block []byte, end bool) {
	c := a.x.conn
	c.mu.Lock()
	c.rpc.Headers(a.x.request.Stream, block, end)
	c.mu.Unlock()
}

// data sends a part of the body, as the client takes it.
func (a *answer) data(b []byte, end bool) error {
	c, name := a.x.conn, a.x.request.Stream
	for {
		c.mu.Lock()
		if c.ctx.Err() != nil || !c.rpc.Answerable(name) {
			if end {
				c.rpc.Data(name, true) // it gives the request's place back
			}
			c.mu.Unlock()
			return errAborted
		}
		n := c.front.Room(name, len(b))
		all := n == len(b)
		c.rpc.Data(name, end && all, b[:n])
		b = b[n:]
		full := !all && c.rpc.Room(name) == 0
		if full {
			c.front.Await(name, signal(a.room))
		}
		c.mu.Unlock()
		if all && a.over {
			return nil // leave writes
		}
		c.write()
		if all {
			return nil
		}
		if full {
			select {
			case <-a.room:
			case <-a.x.asked.Context().Done():
			}
		}
	}
}

// appendHeader appends the fields that can be sent, in order.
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

// hopByHop are fields that belong to a connection of HTTP/1.
var hopByHop = map[string]bool{"Connection": true, "Proxy-Connection": true, "Transfer-Encoding": true,
	"Upgrade": true, "Keep-Alive": true}
