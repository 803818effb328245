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

// People, monitors and scripts ask a peer URL for etcd's pages, to see whether the port is open.
// Such a connection gets one answer, and ends. Until then it has its place among those who have not
// said who they are, and no longer than these.

// maxHTTPRequestBytes bounds a request.
const maxHTTPRequestBytes = 16 << 10

// isHTTPRequest says that a connection begins as an HTTP request does, and not as a greeting.
func isHTTPRequest(prefix []byte) bool {
	method, _, found := strings.Cut(string(prefix), " ")
	return found && slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodPatch, http.MethodOptions}, method)
}

// serveHTTP answers the request that begins with first.
func (t *Transport) serveHTTP(conn net.Conn, prefix []byte) error {
	limited := io.LimitReader(io.MultiReader(bytes.NewReader(prefix), conn), maxHTTPRequestBytes)
	r, err := http.ReadRequest(bufio.NewReader(limited))
	if err != nil {
		return errNotPeerProtocol
	}
	r.RemoteAddr = conn.RemoteAddr().String()
	w := &responseBuffer{header: http.Header{}}
	t.config.Pages.ServeHTTP(w, r)
	w.header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	response := http.Response{StatusCode: max(w.code, http.StatusOK), ProtoMajor: 1, ProtoMinor: 1, Request: r, Header: w.header, ContentLength: int64(w.body.Len()), Body: io.NopCloser(&w.body), Close: true}
	if err := response.Write(conn); err != nil {
		return io.EOF // whoever asked has gone
	}
	// To close a connection with something unread resets it, and the answer may be lost.
	if halfCloser, ok := conn.(interface{ CloseWrite() error }); ok && halfCloser.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, maxHTTPRequestBytes))
	}
	return nil
}

// AskForPage sends a request to the member at a peer URL, whatever host the request names. It dials
// as it does for messages.
func (t *Transport) AskForPage(url string, r *http.Request) (*http.Response, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return t.dial(r.Context(), url) }
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r)
}

// responseBuffer is an http.ResponseWriter that keeps the answer.
type responseBuffer struct {
	header http.Header
	code   int // 0: 200
	body   bytes.Buffer
}

func (p *responseBuffer) Header() http.Header         { return p.header }
func (p *responseBuffer) Write(b []byte) (int, error) { return p.body.Write(b) }
func (p *responseBuffer) WriteHeader(code int) {
	if p.code == 0 {
		p.code = code
	}
}
