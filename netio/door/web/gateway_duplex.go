package web

import (
	"net/http"
	"time"
)

// streamingRoutes are the routes whose request is a stream of messages, which may go on for as long as its answer.
var streamingRoutes = map[string]bool{"/v3/watch": true, "/v3/lease/keepalive": true}

// drainTimeout is how long the server reads on, and throws away what it reads, once the answer has ended. A client that still sends would else lose the answer.
const drainTimeout = 250 * time.Millisecond

// duplexWriter is an answer that may begin before its request has ended. net/http would read such a request to its end first. It can be told not to. But then the
// connection must not be used for another request, unless this one has ended in time: net/http loses its place in the bytes.
type duplexWriter struct {
	http.ResponseWriter
	body    *requestBody
	started bool
}

func newDuplexWriter(w http.ResponseWriter, body *requestBody) *duplexWriter {
	// This fails for a websocket, which has no such order.
	_ = body.control.EnableFullDuplex()
	return &duplexWriter{ResponseWriter: w, body: body}
}

// Unwrap lets http.ResponseController flush.
func (a *duplexWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *duplexWriter) WriteHeader(code int) {
	a.begin()
	a.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (a *duplexWriter) Write(p []byte) (int, error) {
	a.begin()
	if len(p) >= largeLineBytes {
		defer largeWrites.acquire()()
	}
	return a.ResponseWriter.Write(p)
}

func (a *duplexWriter) begin() {
	if !a.started && !a.body.eof.Load() {
		a.Header().Set("Connection", "close")
	}
	a.started = true
}

// end bounds how long the rest of the request is read and thrown away. The handler has returned.
func (a *duplexWriter) end() {
	a.begin()
	if !a.body.eof.Load() {
		a.body.setReadDeadline(time.Now().Add(drainTimeout))
	}
}
