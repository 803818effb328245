package apiserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// exchangeCase is an HTTP request, and what its handler does.
type exchangeCase struct {
	name    string
	handler func(a *account, w http.ResponseWriter, r *http.Request)
	// request is made by the client; nil: GET /.
	request func(ctx context.Context, a *account, url string) *http.Request
	// read reads the answer; nil: all of it is told.
	read func(a *account, r *http.Response)
	want string
}

// writes returns a handler that writes the pieces.
func writes(pieces ...string) func(*account, http.ResponseWriter, *http.Request) {
	return func(a *account, w http.ResponseWriter, _ *http.Request) {
		for _, p := range pieces {
			n, err := io.WriteString(w, p)
			a.hears("wrote %d %v", n, err)
		}
	}
}

// asks returns a request with a body, and fields by name and value.
func asks(method, path, body string, fields ...string) func(context.Context, *account, string) *http.Request {
	return func(ctx context.Context, _ *account, url string) *http.Request {
		r, err := http.NewRequestWithContext(ctx, method, url+path, strings.NewReader(body))
		if err != nil {
			panic(err)
		}
		for i := 0; i < len(fields); i += 2 {
			r.Header.Add(fields[i], fields[i+1])
		}
		return r
	}
}

// sink reads a request's body.
func sink(a *account, w http.ResponseWriter, r *http.Request) {
	n, err := io.Copy(io.Discard, r.Body)
	a.hears("read %d %v, declared %d, trailers%s", n, err, r.ContentLength, show(map[string][]string(r.Trailer)))
	fmt.Fprint(w, n)
}

var exchanges = []exchangeCase{
	{name: "a short answer", handler: writes("hello"), want: "Content-Length"},
	{name: "nothing", handler: writes(), want: "200"},
	{name: "an answer in pieces", handler: writes("<html>", strings.Repeat("x", 5000), "end"), want: "text/html"},
	{name: "a large piece", handler: writes(strings.Repeat("x", 3_000_000)), want: "3000000 bytes"},
	{name: "what a handler sees", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		a.hears("%s %s %s %s %d.%d %v", r.Method, r.RequestURI, r.URL, r.Proto, r.ProtoMajor, r.ProtoMinor, r.TransferEncoding)
		a.hears("%q %v header%s %d", r.Host, r.RemoteAddr != "", show(map[string][]string(r.Header)), r.ContentLength)
		a.hears("%v %v", r.TLS != nil, r.FormValue("q"))
	}, request: asks("POST", "/a%2fb/c?q=1&q=2#f", "x=1", "Cookie", "a=1", "Cookie", "b=2", "X-Many", "1", "X-Many", "2",
		"Content-Type", "application/x-www-form-urlencoded"), want: "a=1; b=2"},
	{name: "HEAD", handler: writes("hello"), request: asks("HEAD", "/", ""), want: "Content-Length"},
	{name: "HEAD without a body", handler: writes(), request: asks("HEAD", "/", ""), want: "200"},
	{name: "HEAD of much", handler: func(_ *account, w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, strings.Repeat("x", 5000)) // net/http says that it was short
	}, request: asks("HEAD", "/", ""), want: "200"},
	{name: "204", handler: func(a *account, w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(204)
		_, err := io.WriteString(w, "x")
		a.hears("%v", err)
	}, want: "not allow"},
	{name: "304", handler: func(a *account, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Etag", `"x"`)
		w.WriteHeader(304)
		_, err := io.WriteString(w, "x")
		a.hears("%v", err)
	}, want: "not allow"},
	{name: "an error", handler: func(_ *account, w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusTeapot) }, want: "418"},
	{name: "a header that is changed too late", handler: func(_ *account, w http.ResponseWriter, _ *http.Request) {
		w.Header().Add("A", "1")
		w.Header().Add("A", "2")
		w.WriteHeader(201)
		w.WriteHeader(500)
		w.Header().Set("A", "3")
		w.Header().Set("B", "3")
	}, want: "A=[\"1\" \"2\"]"},
	{name: "fields that can't be sent", handler: func(_ *account, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("A", "1\n2")
		w.Header()["B C"] = []string{"1"}
		w.Header()["ä"] = []string{"1"}
		w.Header()["lower"] = []string{"ö"}
		w.Header().Set("Transfer-Encoding", "chunked")
		w.Header().Set("Content-Length", "x")
	}, want: "Lower"},
	{name: "a type and an encoding of its own", handler: func(_ *account, w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", "x")
		w.Header()["Date"] = nil
		io.WriteString(w, "<html>")
	}, want: "Content-Encoding"},
	{name: "no type", handler: func(_ *account, w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Type"] = nil
		io.WriteString(w, "<html>")
	}, want: "<html>"},
	{name: "trailers", handler: func(_ *account, w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "Sum, Unset")
		w.Header().Add("Trailer", "second,Content-Length")
		io.WriteString(w, "a")
		w.Header().Set("Sum", "1")
		w.Header().Set("Second", "2")
		w.Header().Set(http.TrailerPrefix+"Late", "3")
		w.Header().Set("No-Trailer", "4")
	}, want: `Late=["3"]`},
	{name: "trailers without a body", handler: func(_ *account, w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(200)
		w.Header().Set(http.TrailerPrefix+"Late", "3")
	}, want: `Late=["3"]`},
	{name: "Flush", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "first\n")
		w.(http.Flusher).Flush()
		a.hears("%v", http.NewResponseController(w).Flush())
		io.Copy(w, r.Body) // the client goes on once it has read the first line
	}, request: func(ctx context.Context, a *account, url string) *http.Request {
		r, w := io.Pipe()
		req, _ := http.NewRequestWithContext(context.WithValue(ctx, writerKey{}, w), "POST", url, r)
		return req
	}, read: func(a *account, r *http.Response) {
		b := make([]byte, 6)
		io.ReadFull(r.Body, b)
		w := r.Request.Context().Value(writerKey{}).(*io.PipeWriter)
		io.WriteString(w, "second\n")
		w.Close()
		rest, err := io.ReadAll(r.Body)
		a.says("%q %q %v, header%s", b, rest, err, show(map[string][]string(r.Header)))
	}, want: "second"},
	{name: "Flush of nothing", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
	}, want: "200"},
	{name: "an upload", handler: sink, request: asks("POST", "/", strings.Repeat("x", 5_000_000)), want: "5000000"},
	{name: "an upload of unknown length with trailers", handler: sink, request: func(ctx context.Context, _ *account, url string) *http.Request {
		r, _ := http.NewRequestWithContext(ctx, "POST", url, io.MultiReader(strings.NewReader("abc")))
		r.Trailer = http.Header{"Sum": {"1"}}
		return r
	}, want: `Sum=["1"]`},
	{name: "an upload that nobody reads", handler: writes("enough"), request: asks("POST", "/", strings.Repeat("x", 5_000_000)), want: "enough"},
	{name: "a body that is closed", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		r.Body.Close()
		_, err := r.Body.Read(make([]byte, 1))
		a.hears("%v", err != nil)
	}, request: asks("POST", "/", "abc"), want: "true"},
	{name: "Expect", handler: sink, request: func(ctx context.Context, a *account, url string) *http.Request {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got100Continue: func() { a.says("goes on") }})
		return asks("POST", "/", "abc", "Expect", "100-continue")(ctx, a, url)
	}, want: "goes on"},
	{name: "Expect in vain", handler: func(_ *account, w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no", http.StatusRequestEntityTooLarge)
	}, request: asks("POST", "/", "abc", "Expect", "100-continue"), want: "413"},
	{name: "early hints", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Link", "</a>")
		w.WriteHeader(103)
		w.WriteHeader(202)
	}, request: func(ctx context.Context, a *account, url string) *http.Request {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
			a.says("%d%s", code, show(map[string][]string(h)))
			return nil
		}})
		return asks("GET", "/", "")(ctx, a, url)
	}, want: "103"},
	{name: "ErrAbortHandler", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "x")
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}, want: "INTERNAL_ERROR"},
	{name: "a handler that writes too little", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "5")
		io.WriteString(w, "x")
	}, want: "unexpected EOF"},
	{name: "a client that goes away", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
		var err error
		for err == nil {
			_, err = w.Write(make([]byte, 10_000))
		}
		_, read := io.ReadAll(r.Body)
		a.hears("%v, %v %v", r.Context().Err(), err != nil, read != nil)
	}, request: func(ctx context.Context, a *account, url string) *http.Request {
		r, _ := io.Pipe()
		req, _ := http.NewRequestWithContext(ctx, "POST", url, r)
		return req
	}, read: func(a *account, r *http.Response) { a.says("%d", r.StatusCode) }, want: "context canceled, true true"},
	{name: "a deadline for reading", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		c := http.NewResponseController(w)
		a.hears("%v", c.SetReadDeadline(time.Now().Add(time.Hour)))
		a.hears("%v", c.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
		_, err := r.Body.Read(make([]byte, 1))
		a.hears("%v", errors.Is(err, os.ErrDeadlineExceeded))
	}, request: func(ctx context.Context, a *account, url string) *http.Request {
		r, w := io.Pipe()
		context.AfterFunc(ctx, func() { w.Close() })
		req, _ := http.NewRequestWithContext(ctx, "POST", url, r)
		return req
	}, want: "true"},
	{name: "a deadline for writing", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		c := http.NewResponseController(w)
		a.hears("%v", c.Flush())
		a.hears("%v", c.SetWriteDeadline(time.Now().Add(20*time.Millisecond)))
		var err error
		for err == nil {
			_, err = w.Write(make([]byte, 10_000))
			time.Sleep(time.Millisecond)
		}
	}, read: func(a *account, r *http.Response) {
		_, err := io.Copy(io.Discard, r.Body)
		a.says("%v", err)
	}, want: "INTERNAL_ERROR"},
	{name: "Connection: close", handler: func(a *account, w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		io.WriteString(w, "bye")
	}, want: "bye"},
}

type writerKey struct{}

func TestExchanges_AreTheSameWithTheStandardLibrarysServer(t *testing.T) {
	for i := range exchanges {
		c := &exchanges[i]
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			want := c.hold(t, func(h http.Handler, l net.Listener) {
				s := &http.Server{Handler: h, Protocols: unencrypted()}
				t.Cleanup(func() { s.Close() })
				s.Serve(l)
			})
			got := c.hold(t, func(h http.Handler, l net.Listener) {
				s := newServer(t, connConfig{})
				s.plain = h
				s.Serve(l)
			})
			if got != want {
				t.Errorf("with net/http\n%s\nand with ours\n%s", want, got)
			}
			if !strings.Contains(want, c.want) {
				t.Errorf("nothing of %q in\n%s", c.want, want)
			}
		})
	}
}

// The gateway reads the body of a stream in a goroutine that may outlive the handler. Its first
// read says "100 Continue", unless the answer has begun or ended.
func TestExchanges_ABodyIsReadBesideTheHandler(t *testing.T) {
	hold := func(handler func(*account, http.ResponseWriter, *http.Request)) {
		c := exchangeCase{request: asks("POST", "/", "abc", "Expect", "100-continue"), handler: handler}
		c.hold(t, func(h http.Handler, l net.Listener) {
			s := newServer(t, connConfig{})
			s.plain = h
			s.Serve(l)
		})
	}
	// This part is for the race detector.
	var reading sync.WaitGroup
	hold(func(_ *account, w http.ResponseWriter, r *http.Request) {
		reading.Go(func() { _, _ = io.Copy(io.Discard, r.Body) })
		w.WriteHeader(http.StatusOK)
	})
	reading.Wait()

	bodies := make(chan io.Reader, 1)
	hold(func(_ *account, _ http.ResponseWriter, r *http.Request) {
		bodies <- r.Body
		panic(http.ErrAbortHandler)
	})
	// A panic in the test's own goroutine would run its cleanups, which need the connection's lock.
	reading.Go(func() {
		if _, err := io.ReadAll(<-bodies); err == nil {
			t.Error("a body is read after its request has ended")
		}
	})
	reading.Wait()
}

func unencrypted() *http.Protocols {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true)
	return p
}

// clientOf returns a client that speaks HTTP/2 without TLS.
func clientOf(t testing.TB) *http.Client {
	transport := &http.Transport{Protocols: unencrypted(), ExpectContinueTimeout: 5 * time.Second, DisableCompression: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func (c *exchangeCase) hold(t *testing.T, serve func(http.Handler, net.Listener)) string {
	a := &account{}
	l, _ := openTCP(t)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			a.works(1)
			defer a.works(-1)
			c.handler(a, w, r)
		}), l)
	}()
	t.Cleanup(func() {
		l.Close()
		<-ended
	})
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	make := c.request
	if make == nil {
		make = asks("GET", "/", "")
	}
	func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		resp, err := clientOf(t).Do(make(ctx, a, "http://"+l.Addr().String()))
		if err != nil {
			a.says("%v", err)
			return
		}
		defer resp.Body.Close()
		resp.Header.Del("Date")
		if c.read != nil {
			c.read(a, resp)
			return
		}
		body, err := io.ReadAll(resp.Body)
		if len(body) > 100 {
			body = fmt.Appendf(nil, "%d bytes of %q", len(body), bytes.TrimRight(body[:10], string(body[:1])))
		}
		a.says("%s %d %q %v, header%s, trailers%s", resp.Proto, resp.StatusCode, body, err,
			show(map[string][]string(resp.Header)), show(map[string][]string(resp.Trailer)))
	}()
	a.rest()
	return strings.ReplaceAll(a.String(), l.Addr().String(), "ADDRESS")
}
