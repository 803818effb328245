package helm

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/acktest"
)

const (
	writeInterval = 50 * time.Millisecond
	callTimeout   = 5 * time.Second
)

// tlsConfig returns the credentials in a Secret.
func (r *release) tlsConfig(secret string) *tls.Config {
	r.t.Helper()
	pair, err := tls.X509KeyPair(r.secret(secret, "tls.crt"), r.secret(secret, "tls.key"))
	if err != nil {
		r.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(r.secret(secret, "ca.crt"))
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots}
}

func (r *release) endpoints() []string {
	return strings.Split(r.field("configmap/detcd", ".data.endpoints"), ",")
}

func (r *release) connect(config *tls.Config, endpoints ...string) *clientv3.Client {
	r.t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: config, Logger: zap.NewNop(),
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: callTimeout})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { c.Close() })
	return c
}

// repeat calls do in the background, until the returned function is called or the test ends.
func (r *release) repeat(do func(ctx context.Context, i int)) (stop func()) {
	var stopped atomic.Bool
	var loop sync.WaitGroup
	loop.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
			do(ctx, i)
			cancel()
			time.Sleep(writeInterval)
		}
	})
	stop = func() {
		stopped.Store(true)
		loop.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

// writer is an application that keeps one client with all endpoints, and writes new keys.
type writer struct {
	*release
	acktest.Ledger
	config *tls.Config // nil without TLS
	client *clientv3.Client
	failed atomic.Int64
}

func (r *release) startWriter(config *tls.Config) *writer {
	w := &writer{release: r, config: config, client: r.connect(config, r.endpoints()...)}
	r.repeat(func(ctx context.Context, i int) {
		key := fmt.Sprint("w/", i)
		response, err := w.client.Put(ctx, key, key)
		if err != nil {
			w.failed.Add(1)
			return
		}
		w.Add(acktest.Write{Key: key, Value: key, Revision: response.Header.Revision})
	})
	return w
}

// check waits for a cluster of n voters that accepts writes. Then each member must have all
// acknowledged writes.
func (w *writer) check(n int) {
	w.t.Helper()
	w.awaitRollout(n)
	w.awaitWrites()
	writes := w.Writes()
	for _, endpoint := range w.endpoints() {
		var stored *clientv3.GetResponse
		c := w.connect(w.config, endpoint)
		w.until(endpoint+" lists all voters", func() error {
			ctx, cancel := context.WithTimeout(w.t.Context(), callTimeout)
			defer cancel()
			list, err := c.MemberList(ctx)
			if err != nil {
				return err
			}
			joining := func(m *pb.Member) bool { return m.IsLearner || m.Name == "" }
			if len(list.Members) != n || slices.ContainsFunc(list.Members, joining) {
				return fmt.Errorf("the members are %v", list.Members)
			}
			stored, err = c.Get(ctx, "w/", clientv3.WithPrefix())
			return err
		})
		c.Close()
		if err := acktest.Check(writes, stored.Kvs); err != nil {
			w.t.Fatalf("%s: %v", endpoint, err)
		}
		if endpoint == w.endpoints()[0] {
			w.t.Logf("%d members: %d puts acknowledged, %d keys stored; %d puts failed in this step",
				n, len(writes), len(stored.Kvs), w.failed.Swap(0))
		}
	}
}

func (w *writer) awaitWrites() {
	w.t.Helper()
	before := len(w.Writes())
	w.until("writes succeed", func() error {
		if n := len(w.Writes()) - before; n < 10 {
			return fmt.Errorf("%d have", n)
		}
		return nil
	})
}

// mayLoseSince allows the loss of the writes from then until now.
func (w *writer) mayLoseSince(then time.Time) {
	w.MayLose(func(write acktest.Write) bool { return write.At.After(then) })
}

// post sends a JSON request on a new connection.
func post(ctx context.Context, config *tls.Config, url, body string) (*http.Response, error) {
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
	client := http.Client{Transport: transport}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return response, err
}
