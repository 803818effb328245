package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/detcd/detcd/linearizability"
)

const (
	// checkKeys are few, so that the clients contend.
	checkKeys = 8
	// maxCheckRate is in calls per second. A long run is slower, so that its maxCheckCalls fit in
	// memory.
	maxCheckRate, maxCheckCalls = 2000, 300_000
	// checkBurst is how many calls each client makes in a row. All clients start their bursts
	// together, so that calls overlap at any rate.
	checkBurst = 4
	// watcherLifetime is when a watcher is replaced, so that catching up is checked too.
	watcherLifetime = 2 * time.Second
	// errorPause keeps an unavailable endpoint from filling the history with failures.
	errorPause = 100 * time.Millisecond
)

// checkLoad is the recorded load of check linearizability.
type checkLoad struct {
	prefix   string
	timeout  time.Duration // of one call
	recorder *linearizability.Recorder
	// connections has one for each endpoint, so that no call avoids a faulty member.
	connections []*clientv3.Client
	// endpoints has the state of each connection.
	endpoints []checkEndpoint
	// start is a revision at which the prefix was empty.
	start int64

	values, succeeded, failed, events atomic.Int64
	// lastEvent is the revision of the event that arrived last, at any watcher.
	lastEvent atomic.Int64

	mu     sync.Mutex
	errors map[string]int
}

// checkEndpoint is how far an endpoint has taken part.
type checkEndpoint struct {
	answered atomic.Bool
	// reached is the revision of its watcher.
	reached atomic.Int64
}

// connect connects to every endpoint, and checks that the prefix is unused.
func (l *checkLoad) connect(config *clientv3.Config) error {
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: l.timeout}
	reconnect.Backoff.BaseDelay = errorPause
	reconnect.Backoff.MaxDelay = time.Second
	for _, endpoint := range config.Endpoints {
		one := *config
		one.Endpoints = []string{endpoint}
		one.Logger = zap.NewNop() // it would log each failed call
		one.DialOptions = slices.Concat(config.DialOptions, l.recorder.DialOptions(endpoint),
			[]grpc.DialOption{grpc.WithConnectParams(reconnect)})
		c, err := dial(&one)
		if err != nil {
			return err
		}
		l.connections = append(l.connections, c)
	}
	var err error
	for _, c := range l.connections {
		ctx, cancel := context.WithTimeout(context.Background(), l.timeout)
		var found *clientv3.GetResponse
		found, err = c.Get(ctx, l.prefix, clientv3.WithPrefix(), clientv3.WithLimit(1))
		cancel()
		if err == nil && len(found.Kvs) > 0 {
			return fail(exitInvalidInput, "prefix %q has keys", l.prefix)
		}
		if err == nil {
			l.start = found.Header.GetRevision()
			return nil
		}
	}
	return cmp.Or(err, errors.New("no endpoint is given"))
}

// run loads the cluster for a duration or until ctx ends, and then deletes the keys. It returns
// what the load has left unchecked, if anything, and the error of the deletion.
func (l *checkLoad) run(
	ctx context.Context, clients int, duration time.Duration,
) (gap string, cleanupErr error) {
	l.errors = map[string]int{}
	watching, stopWatching := context.WithCancel(context.Background())
	var watchers, workers sync.WaitGroup
	defer watchers.Wait()
	defer stopWatching()
	l.endpoints = make([]checkEndpoint, len(l.connections))
	for i, c := range l.connections {
		watchers.Go(func() { l.watch(watching, c, &l.endpoints[i].reached) })
	}

	clients = max(clients, len(l.connections))
	rate := min(maxCheckRate, maxCheckCalls/duration.Seconds())
	interval := time.Duration(float64(clients*checkBurst) / rate * float64(time.Second))
	loading, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	began := time.Now()
	for i := range clients {
		at := i % len(l.connections)
		c := &checkClient{checkLoad: l, kv: l.connections[at], endpoint: &l.endpoints[at],
			revision: l.start}
		workers.Go(func() {
			for loading.Err() == nil {
				for n := 0; n < checkBurst && loading.Err() == nil; n++ {
					c.step(loading)
				}
				sleepUnlessDone(loading, interval-time.Since(began)%interval)
			}
		})
	}
	workers.Wait()

	// The deletion also reads the final state, and its events show that none before it was missed.
	deleted, err := l.deleteKeys()
	if err != nil {
		gap = "the final state of the keys could not be read"
	} else {
		gap = l.awaitEndpoints(ctx, deleted)
	}
	if ctx.Err() != nil {
		gap = "the load was interrupted"
	}
	return gap, err
}

// awaitEndpoints waits until the watchers have the last write. It describes an endpoint that never
// answered, or that serves reads but not those events. One that is down by now is no gap.
func (l *checkLoad) awaitEndpoints(ctx context.Context, deleted *clientv3.DeleteResponse) string {
	last := deleted.Header.GetRevision()
	if deleted.Deleted == 0 { // that revision may have no event
		last = l.lastEvent.Load()
	}
	for i, c := range l.connections {
		e, name := &l.endpoints[i], c.Endpoints()[0]
		if !e.answered.Load() {
			return "no linearizable call succeeded at " + name
		}
		if e.reached.Load() >= last || !l.serves(ctx, c) {
			continue
		}
		l.awaitWatcher(ctx, e, last)
		if reached := e.reached.Load(); reached < last && l.serves(ctx, c) {
			return fmt.Sprintf("the watcher at %s stopped at revision %d of %d", name, reached, last)
		}
	}
	return ""
}

// awaitWatcher waits until an endpoint's watcher has reached a revision, or stops advancing.
func (l *checkLoad) awaitWatcher(ctx context.Context, e *checkEndpoint, revision int64) {
	reached, advancedAt := e.reached.Load(), time.Now()
	for ctx.Err() == nil && reached < revision &&
		time.Since(advancedAt) < 3*watcherLifetime+l.timeout {
		sleepUnlessDone(ctx, 10*time.Millisecond)
		if now := e.reached.Load(); now > reached {
			reached, advancedAt = now, time.Now()
		}
	}
}

// serves reports whether an endpoint answers a linearizable read.
func (l *checkLoad) serves(ctx context.Context, c *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	_, err := c.Get(ctx, l.prefix, clientv3.WithPrefix())
	return err == nil
}

func sleepUnlessDone(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// deleteKeys tries the endpoints in turn, as some may still be faulty.
func (l *checkLoad) deleteKeys() (*clientv3.DeleteResponse, error) {
	deadline := time.Now().Add(cleanupTimeout)
	for i := 0; ; i++ {
		ctx, cancel := context.WithTimeout(context.Background(), l.timeout)
		deleted, err := l.connections[i%len(l.connections)].Delete(ctx, l.prefix,
			clientv3.WithPrefix(), clientv3.WithPrevKV())
		cancel()
		triedAll := i+1 >= len(l.connections)
		if err == nil || errors.Is(err, rpctypes.ErrPermissionDenied) ||
			triedAll && time.Now().After(deadline) {
			return deleted, err
		}
		time.Sleep(errorPause)
	}
}

// watch follows the prefix until ctx ends, and publishes the revision that it has reached.
func (l *checkLoad) watch(ctx context.Context, c *clientv3.Client, reached *atomic.Int64) {
	reached.Store(l.start)
	for ctx.Err() == nil {
		one, cancel := context.WithTimeout(ctx, watcherLifetime)
		for response := range c.Watch(one, l.prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(),
			clientv3.WithRev(reached.Load()+1)) {
			l.events.Add(int64(len(response.Events)))
			for _, event := range response.Events {
				reached.Store(event.Kv.GetModRevision())
				l.lastEvent.Store(event.Kv.GetModRevision())
			}
			if response.CompactRevision > 0 {
				reached.Store(response.CompactRevision - 1)
			}
		}
		cancel()
		sleepUnlessDone(ctx, errorPause)
	}
}

func (l *checkLoad) progress() string {
	return fmt.Sprintf("%d calls succeeded, %d failed; %d events",
		l.succeeded.Load(), l.failed.Load(), l.events.Load())
}

// commonErrors returns a line for each of the most frequent errors.
func (l *checkLoad) commonErrors() (lines []string) {
	texts := slices.SortedFunc(maps.Keys(l.errors), func(a, b string) int {
		return cmp.Or(l.errors[b]-l.errors[a], cmp.Compare(a, b))
	})
	for _, text := range texts[:min(len(texts), 3)] {
		lines = append(lines, fmt.Sprintf("%d calls failed: %s", l.errors[text], text))
	}
	return lines
}

// checkClient makes one call at a time.
type checkClient struct {
	*checkLoad
	kv       clientv3.KV
	endpoint *checkEndpoint
	// revision and modified are the last revision and the keys' mod revisions that it has seen.
	revision int64
	modified [checkKeys]int64
}

// step makes a random call. The call outlives ctx, so that it does not end with an unknown outcome.
func (c *checkClient) step(ctx context.Context) {
	call, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	var err error
	if rand.IntN(20) == 0 { // even a partitioned member answers this
		err = c.get(call, rand.IntN(checkKeys), clientv3.WithSerializable())
	} else if err = c.randomCall(call); err == nil {
		c.endpoint.answered.Store(true)
	}
	if err == nil {
		c.succeeded.Add(1)
		return
	}
	c.failed.Add(1)
	c.mu.Lock()
	c.errors[err.Error()]++
	c.mu.Unlock()
	sleepUnlessDone(ctx, errorPause)
}

func (c *checkClient) key(i int) string { return fmt.Sprint(c.prefix, i%checkKeys) }

func (c *checkClient) randomCall(ctx context.Context) (err error) {
	i := rand.IntN(checkKeys)
	key := c.key(i)
	value := fmt.Sprint(c.values.Add(1)) // unique, so that a read names its write
	switch n := rand.IntN(100); {
	case n < 40:
		return c.get(ctx, i)
	case n < 47:
		_, err = c.kv.Get(ctx, c.prefix, clientv3.WithPrefix())
	case n < 50:
		_, err = c.kv.Get(ctx, c.prefix, clientv3.WithPrefix(), clientv3.WithRev(c.revision))
	case n < 62:
		_, err = c.kv.Put(ctx, key, value, clientv3.WithPrevKV())
	case n < 66:
		_, err = c.kv.Delete(ctx, key, clientv3.WithPrevKV())
	case n < 70:
		_, err = c.kv.Txn(ctx).Then(clientv3.OpPut(key, value), clientv3.OpPut(c.key(i+1), value),
			clientv3.OpGet(c.key(i+2))).Commit()
	case n < 95:
		return c.swap(ctx, i, clientv3.OpPut(key, value))
	default:
		return c.swap(ctx, i, clientv3.OpDelete(key))
	}
	return err
}

func (c *checkClient) get(ctx context.Context, i int, options ...clientv3.OpOption) error {
	got, err := c.kv.Get(ctx, c.key(i), options...)
	if err == nil {
		c.revision = got.Header.GetRevision()
		c.modified[i] = 0
		for _, kv := range got.Kvs {
			c.modified[i] = kv.GetModRevision()
		}
	}
	return err
}

// swap is Kubernetes' compare-and-swap. It mostly reads the key first, or few would succeed.
func (c *checkClient) swap(ctx context.Context, i int, write clientv3.Op) error {
	if rand.IntN(4) > 0 {
		if err := c.get(ctx, i); err != nil {
			return err
		}
		c.succeeded.Add(1)
	}
	unchanged := clientv3.Compare(clientv3.ModRevision(c.key(i)), "=", c.modified[i])
	_, err := c.kv.Txn(ctx).If(unchanged).Then(write).Else(clientv3.OpGet(c.key(i))).Commit()
	return err
}
