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

// requestBytes bounds a request.
const requestBytes = 16 << 10

// asksForPage says that a connection begins as an HTTP request does, and not as a greeting.
func asksForPage(first []byte) bool {
	method, _, found := strings.Cut(string(first), " ")
	return found && slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodPatch, http.MethodOptions}, method)
}

// servePage answers the request that begins with first.
func (t *Transport) servePage(conn net.Conn, first []byte) error {
	limited := io.LimitReader(io.MultiReader(bytes.NewReader(first), conn), requestBytes)
	r, err := http.ReadRequest(bufio.NewReader(limited))
	if err != nil {
		return errNotAMember
	}
	r.RemoteAddr = conn.RemoteAddr().String()
	w := &page{header: http.Header{}}
	t.config.Pages.ServeHTTP(w, r)
	w.header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	answer := http.Response{StatusCode: max(w.code, http.StatusOK), ProtoMajor: 1, ProtoMinor: 1, Request: r, Header: w.header, ContentLength: int64(w.body.Len()), Body: io.NopCloser(&w.body), Close: true}
	if err := answer.Write(conn); err != nil {
		return io.EOF // whoever asked has gone
	}
	// To close a connection with something unread resets it, and the answer may be lost.
	if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, requestBytes))
	}
	return nil
}

// AskForPage sends a request to the member at a peer URL, whatever host the request names. It dials
// as it does for messages.
func (t *Transport) AskForPage(url string, r *http.Request) (*http.Response, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return t.dial(r.Context(), url) }
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r)
}

// page is an http.ResponseWriter that keeps the answer.
type page struct {
	header http.Header
	code   int // 0: 200
	body   bytes.Buffer
}

func (p *page) Header() http.Header         { return p.header }
func (p *page) Write(b []byte) (int, error) { return p.body.Write(b) }
func (p *page) WriteHeader(code int) {
	if p.code == 0 {
		p.code = code
	}
}
