package apiserver

import (
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/health"
)

// http2Client sends all requests over one connection.
func http2Client(t *testing.T) *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: suite.Timeout()}
}

// Unread bodies must not use up the connection's window, which the admitted ones need. On a slow
// member, a stream waits longer than the stall timeout for its turn, and must not be evicted.
func TestGateway_ABurstOverHTTP2Waits(t *testing.T) {
	suite.Long(t, suite.RealTime)
	_, address := openedAPIServer(t, apitest.NewSingle(), func(c *Config) {
		c.MemoryLimit = func() int64 { return 256 << 20 }
	})
	client := http2Client(t)
	body := `{"key":"YQ=="` + strings.Repeat(" ", 150_000) + `}`
	put := func(body io.Reader) {
		r, err := client.Post("http://"+address+"/v3/kv/put", "application/json", body)
		if err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusOK {
			t.Errorf("response %v, error %v", r, err)
		}
	}
	put(strings.NewReader(body))
	var all sync.WaitGroup
	for range 800 {
		all.Go(func() { put(strings.NewReader(body)) })
	}
	all.Wait()
	body = strings.Repeat(" ", 1<<20) + body
	for range 50 {
		all.Go(func() { put(io.MultiReader(strings.NewReader(body))) }) // without a length
	}
	all.Wait()
}

// Small requests on the same connection are no progress of an upload.
func TestGateway_AStalledUploadIsEvicted(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for name, client := range map[string]*http.Client{"HTTP/1": {}, "HTTP/2": http2Client(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, address := openedAPIServer(t, apitest.NewSingle(), nil)
			budget, url := d.budget, "http://"+address+"/v3/kv/put"
			body, upload := io.Pipe()
			defer upload.Close()
			go func() { _, _ = io.WriteString(upload, strings.Repeat(" ", 200<<10)) }()
			status := make(chan string, 1)
			go func() { status <- postStatus(client, url, body) }()
			apitest.Until(t, apitest.TimeoutContext(t), "the upload has its memory", func() bool {
				used, _ := budget.Usage(serve.Writes)
				return used > 0
			})
			// Others must lack memory. Of two claims above the pool's size, the second one waits.
			var first, second serve.Reservation
			claim := serve.Claim{Share: serve.LargeReads, Bytes: 1 << 40, Mode: serve.Wait}
			budget.Reserve(&first, claim)
			defer first.Release()
			budget.Reserve(&second, claim)
			defer second.Release()
			small := `{"key":"YQ=="` + strings.Repeat(" ", 10_000) + `}`
			for len(status) == 0 {
				if got := postStatus(client, url, strings.NewReader(small)); got != "200 OK" {
					t.Fatalf("a small request: %s", got)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if got := <-status; got != "503 Service Unavailable" || budget.Evicted.Load() != 1 {
				t.Errorf("the upload: %s; %d evictions", got, budget.Evicted.Load())
			}
		})
	}
}

// The pool has 32 MiB.
func TestGateway_ARequestIsChargedBeforeItIsDecoded(t *testing.T) {
	suite.Long(t, suite.RealTime)
	d, address := openedAPIServer(t, apitest.NewSingle(), func(c *Config) {
		c.MemoryLimit = func() int64 { return 1 }
	})
	budget := d.budget
	list := func(s string, n int) string { return "[" + strings.Repeat(s+",", n-1) + s + "]" }
	txn := func(compare string, compares, txns int) string {
		inner := `{"request_txn":{"compare":` + list(compare, compares) + `}}`
		body := strings.NewReader(`{"success":` + list(inner, txns) + `}`)
		return postStatus(http.DefaultClient, "http://"+address+"/v3/kv/txn", body)
	}
	if got := txn("{}", 9000, 50); got != "429 Too Many Requests" || budget.Refused.Load() != 1 {
		t.Errorf("a transaction that cannot fit: %s", got)
	}
	var all sync.WaitGroup
	for range 60 {
		all.Go(func() {
			if got := txn(`{"key":"aw=="}`, 64, 64); got != "200 OK" {
				t.Errorf("a transaction at etcd's limit: %s", got)
			}
		})
	}
	all.Wait()
	apitest.Until(t, apitest.TimeoutContext(t), "the memory is released", func() bool {
		used, _ := budget.Usage(serve.Writes)
		return used == 0
	})
}

func TestGateway_ALargeHeaderIsCharged(t *testing.T) {
	for name, client := range map[string]*http.Client{"HTTP/1": {}, "HTTP/2": http2Client(t)} {
		d, address := openedAPIServer(t, apitest.NewSingle(), func(c *Config) {
			c.MemoryLimit = func() int64 { return 1 }
		})
		expect := func(headerBytes int, want string) {
			url := "http://" + address + "/v3/kv/range?" + strings.Repeat("x", headerBytes)
			if got := postStatus(client, url, strings.NewReader(`{"key":"aw=="}`)); got != want {
				t.Errorf("%s, %d bytes: %.100s", name, headerBytes, got)
			}
		}
		for range 50 { // more than may be held at once
			expect(200_000, "200 OK")
		}
		budget := d.budget
		apitest.Until(t, apitest.TimeoutContext(t), "the memory is released", func() bool {
			used, _ := budget.Usage(serve.Calls)
			return used == 0
		})
		for budget.ReserveInput(new(serve.Reservation), 100_000, "127.0.0.1") {
		}
		expect(200_000, "503 Service Unavailable")
		expect(1000, "200 OK")
	}
}

// postStatus returns the status of the response, or the error.
func postStatus(client *http.Client, url string, body io.Reader) string {
	r, err := client.Post(url, "application/json", body)
	if err != nil {
		return err.Error()
	}
	_ = r.Body.Close()
	return r.Status
}

// Behind a proxy, the connection carries the renewals and pending writes of other clients.
func TestGateway_AStuckMemberKeepsAnHTTP2Connection(t *testing.T) {
	b := apitest.NewSingle()
	url := "http://" + listenAPIServer(t, b, nil) + "/v3/kv/put"
	for _, test := range []struct {
		name     string
		client   *http.Client
		cause    health.Cause
		responds bool
	}{
		{"stuck, HTTP/2", http2Client(t), node.Lagging, true},
		{"stuck, HTTP/1", &http.Client{}, node.Lagging, false},
		{"full, HTTP/2", http2Client(t), node.DiskFull, false},
	} {
		health := health.Verdict{Cause: test.cause, Wait: math.MaxInt64, Stuck: true}
		b.InTurn(func() { b.State.Health = health })
		got := postStatus(test.client, url, strings.NewReader(`{"key":"YQ=="}`))
		if got == "200 OK" || (got == "503 Service Unavailable") != test.responds {
			t.Errorf("%s: got %s", test.name, got)
		}
	}
}
