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
func (w *duplexWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w *duplexWriter) WriteHeader(code int) {
	w.begin()
	w.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (w *duplexWriter) Write(p []byte) (int, error) {
	w.begin()
	if len(p) >= largeLineBytes {
		defer largeWrites.acquire()()
	}
	return w.ResponseWriter.Write(p)
}

func (w *duplexWriter) begin() {
	if !w.started && !w.body.eof.Load() {
		w.Header().Set("Connection", "close")
	}
	w.started = true
}

// end limits how long the rest of the request is discarded. The handler has returned.
func (w *duplexWriter) end() {
	w.begin()
	if !w.body.eof.Load() {
		w.body.setReadDeadline(time.Now().Add(drainTimeout))
	}
}
