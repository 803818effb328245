package transport

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Operators and monitors request etcd's HTTP endpoints on a peer URL, to check that the port is
// open. Such a connection gets one response, and is closed. Until then it counts as a pending
// handshake, with the same limits.

const maxHTTPRequestBytes = 16 << 10

// isHTTPRequest reports whether a connection's first bytes start an HTTP request.
func isHTTPRequest(prefix []byte) bool {
	method, _, found := strings.Cut(string(prefix), " ")
	return found && slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodPatch, http.MethodOptions}, method)
}

// serveHTTP serves one request, whose first bytes are prefix.
func (t *Transport) serveHTTP(conn net.Conn, prefix []byte) error {
	limited := io.LimitReader(io.MultiReader(bytes.NewReader(prefix), conn), maxHTTPRequestBytes)
	r, err := http.ReadRequest(bufio.NewReader(limited))
	if err != nil {
		return errNotPeerProtocol
	}
	r.RemoteAddr = conn.RemoteAddr().String()
	w := &responseBuffer{header: http.Header{}}
	t.config.HTTPHandler.ServeHTTP(w, r)
	w.header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	response := http.Response{StatusCode: max(w.code, http.StatusOK), ProtoMajor: 1, ProtoMinor: 1, Request: r, Header: w.header, ContentLength: int64(w.body.Len()), Body: io.NopCloser(&w.body), Close: true}
	if err := response.Write(conn); err != nil {
		return io.EOF // the client has disconnected
	}
	// Closing a socket with unread data resets it, and the response may be lost.
	if halfCloser, ok := conn.(interface{ CloseWrite() error }); ok && halfCloser.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, maxHTTPRequestBytes))
	}
	return nil
}

// PeerRoundTrip sends an HTTP request to the member at a peer URL, ignoring the request's host. It
// dials like any peer connection.
func (t *Transport) PeerRoundTrip(url string, r *http.Request) (*http.Response, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return t.dial(r.Context(), url) }
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r)
}

// responseBuffer is an in-memory http.ResponseWriter.
type responseBuffer struct {
	header http.Header
	code   int // 0 means 200
	body   bytes.Buffer
}

func (r *responseBuffer) Header() http.Header         { return r.header }
func (r *responseBuffer) Write(b []byte) (int, error) { return r.body.Write(b) }
func (r *responseBuffer) WriteHeader(code int) {
	if r.code == 0 {
		r.code = code
	}
}
