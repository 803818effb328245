package buckettest

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

// Fault is the way in which a Proxy fails a request.
type Fault int

// The faults. Only None, BreakOff and Stall let the request reach the server.
const (
	None     Fault = iota
	SlowDown       // 503 SlowDown
	Deny           // 403 AccessDenied
	Reset          // the connection closes without a response
	Hang           // no response
	BreakOff       // the connection closes after half of the response body
	Stall          // nothing follows half of the response body
)

// Proxy adds latency and faults in front of a Server.
type Proxy struct {
	// Env is Server.Env with the proxy as the endpoint.
	Env []string

	server    string
	transport *http.Transport
	testEnded <-chan struct{}

	mu          sync.Mutex
	latency     time.Duration
	faults      func(n int, r *http.Request) Fault
	requests    int
	inFlight    int
	maxInFlight int
}

// NewProxy starts a proxy that ends with the test. At first it passes all requests on.
func NewProxy(t testing.TB, s *Server) *Proxy {
	p := &Proxy{server: s.Address, testEnded: t.Context().Done(),
		transport: &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}}
	front := httptest.NewServer(http.HandlerFunc(p.serve))
	t.Cleanup(p.transport.CloseIdleConnections)
	t.Cleanup(front.Close)
	p.Env = append(Env(t, front.Listener.Addr().String()), s.credentials...)
	return p
}

// SetLatency delays each request.
func (p *Proxy) SetLatency(latency time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latency = latency
}

// SetFaults lets choose pick the fault of each request; nil means none. The calls are serialized,
// and n counts the proxy's requests from 1.
func (p *Proxy) SetFaults(choose func(n int, r *http.Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = choose
}

// Requests is the number of requests so far.
func (p *Proxy) Requests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests
}

// MaxInFlight is the highest number of concurrent requests so far.
func (p *Proxy) MaxInFlight() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.maxInFlight
}

func (p *Proxy) begin(r *http.Request) (time.Duration, Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	p.inFlight++
	p.maxInFlight = max(p.maxInFlight, p.inFlight)
	if p.faults == nil {
		return p.latency, None
	}
	return p.latency, p.faults(p.requests, r)
}

func (p *Proxy) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight--
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	latency, fault := p.begin(r)
	defer p.end()
	time.Sleep(latency)
	switch fault {
	case None:
		p.forward(w, r, false)
		return
	case SlowDown:
		writeError(w, r, http.StatusServiceUnavailable, "SlowDown")
		return
	case Deny:
		writeError(w, r, http.StatusForbidden, "AccessDenied")
		return
	case BreakOff, Stall:
		p.forward(w, r, true)
	}
	if fault == Hang || fault == Stall {
		select {
		case <-r.Context().Done():
		case <-p.testEnded:
		}
	}
	panic(http.ErrAbortHandler)
}

func writeError(w http.ResponseWriter, r *http.Request, status int, code string) {
	_, _ = io.Copy(io.Discard, r.Body)
	http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
}

// forward keeps the Host header, which the signature covers.
func (p *Proxy) forward(w http.ResponseWriter, r *http.Request, half bool) {
	out := r.Clone(r.Context())
	out.URL.Scheme = "http"
	out.URL.Host = p.server
	response, err := p.transport.RoundTrip(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	maps.Copy(w.Header(), response.Header)
	w.WriteHeader(response.StatusCode)
	if !half {
		_, _ = io.Copy(w, response.Body)
		return
	}
	body, _ := io.ReadAll(response.Body)
	_, _ = w.Write(body[:len(body)/2])
	w.(http.Flusher).Flush()
}
