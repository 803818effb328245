package web

import (
	"net/http"
	"time"
)

// streamingRoutes are the routes with bidirectional streams.
var streamingRoutes = map[string]bool{"/v3/watch": true, "/v3/lease/keepalive": true}

// drainTimeout is how long the server discards input after the response has ended. Otherwise a
// client that still sends would lose the response.
const drainTimeout = 250 * time.Millisecond

// duplexWriter lets a response begin before its request has ended. By default net/http reads the
// whole request first. In full-duplex mode it loses track of an unfinished request, so the
// connection must not be reused then.
type duplexWriter struct {
	http.ResponseWriter
	body    *requestBody
	started bool
}

func newDuplexWriter(w http.ResponseWriter, body *requestBody) *duplexWriter {
	// This fails for a websocket, which is always full duplex.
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

// end limits how long the rest of the request is discarded. The handler has returned.
func (a *duplexWriter) end() {
	a.begin()
	if !a.body.eof.Load() {
		a.body.setReadDeadline(time.Now().Add(drainTimeout))
	}
}
