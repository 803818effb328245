package examples

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// mirror copies all new keys with a prefix into a cache.
//
// The bug: after a compaction it watches on from the compacted revision without listing again, so
// it misses the keys in between.
func mirror(ctx context.Context, client *clientv3.Client, prefix string, cache *sync.Map) {
	next := int64(0) // the revision to watch from; 0 requires a list
	repeat(ctx, func() {
		if next == 0 {
			list, err := client.Get(ctx, prefix, clientv3.WithPrefix())
			if err != nil {
				return
			}
			for _, kv := range list.Kvs {
				cache.Store(string(kv.Key), kv.Value)
			}
			next = list.Header.Revision + 1
		}
		responses := client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(next))
		for response := range responses {
			for _, e := range response.Events {
				cache.Store(string(e.Kv.Key), e.Kv.Value)
				next = e.Kv.ModRevision + 1
			}
			if response.CompactRevision > 0 {
				next = 0
				if *buggy {
					next = response.CompactRevision
				}
			}
		}
	})
}

func TestCache(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		var cache sync.Map
		go mirror(t.Context(), c.Host("cache").Client(), "/items/", &cache)
		writer, n := c.Host("writer").Client(), 0
		writing, stopWriting := context.WithCancel(t.Context())
		go repeat(writing, func() {
			n++
			writer.Put(writing, fmt.Sprint("/items/", n), "") // may fail
		})
		c.InjectFaults(2 * time.Minute)
		stopWriting()
		time.Sleep(recoveryTime)

		list, err := c.Host("checker").Client().Get(t.Context(), "/items/", clientv3.WithPrefix())
		if err != nil {
			t.Fatal(err)
		}
		for _, kv := range list.Kvs {
			if _, ok := cache.Load(string(kv.Key)); !ok {
				t.Fatalf("the cache lacks %s of revision %d", kv.Key, kv.ModRevision)
			}
		}
	})
}
