package examples

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// listAndWatch reports a key's version, and then the version after each change.
//
// The bug: it watches from now, so it misses a write between the Get and the Watch.
func listAndWatch(ctx context.Context, client *clientv3.Client, listed, changed func(int64)) {
	repeat(ctx, func() {
		got, err := client.Get(ctx, "/config")
		if err != nil || got.Count == 0 {
			return
		}
		listed(got.Kvs[0].Version)
		from := got.Header.Revision + 1
		if *buggy {
			from = 0
		}
		for response := range client.Watch(ctx, "/config", clientv3.WithRev(from)) {
			for _, e := range response.Events {
				if e.Kv.ModRevision > got.Header.Revision { // a lagging member may repeat one
					changed(e.Kv.Version)
				}
			}
		}
	})
}

func TestListAndWatch(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		var version atomic.Int64
		c.Host("cache").Go(func(ctx context.Context, client *clientv3.Client) {
			listAndWatch(ctx, client, version.Store, func(next int64) {
				if ctx.Err() != nil {
					return // the host has crashed
				}
				if last := version.Swap(next); next != last+1 && !t.Failed() {
					t.Errorf("version %d follows version %d", next, last)
				}
			})
		})
		writer := c.Host("writer").Client()
		writing, stopWriting := context.WithCancel(t.Context())
		go func() {
			// Writes come at random times, as fixed ones might never fall into the gap.
			for r := rand.New(rand.NewPCG(c.Seed(), 0)); writing.Err() == nil; {
				writer.Put(writing, "/config", "") // may fail
				time.Sleep(time.Duration(r.Int64N(int64(2 * time.Second))))
			}
		}()
		c.InjectFaults(2 * time.Minute)
		time.Sleep(recoveryTime) // the faults may have failed every write so far
		stopWriting()
		time.Sleep(recoveryTime)

		got, err := c.Host("checker").Client().Get(t.Context(), "/config")
		if err != nil || got.Count == 0 {
			t.Fatalf("no key: %v", err)
		}
		if want := got.Kvs[0].Version; version.Load() != want {
			t.Errorf("the cache has version %d, want %d", version.Load(), want)
		}
	})
}
