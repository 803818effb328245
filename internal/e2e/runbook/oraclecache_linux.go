package runbook

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// cache is an application that mirrors a prefix by a list and a watch. It lists again after an
// error. Like most such programs, it overlooks a channel that closes without one.
//
// The keys under its prefix are never deleted.
type cache struct {
	prefix string
	ended  atomic.Bool

	mu        sync.Mutex
	revisions map[string]int64
}

func (a *applications) startCache(client *clientv3.Client, prefix string) *cache {
	c := &cache{prefix: prefix, revisions: map[string]int64{}}
	a.running.Go(func() {
		defer c.ended.Store(true)
		a.persist(func(ctx context.Context) error {
			list, err := client.Get(ctx, prefix, clientv3.WithPrefix())
			if err != nil {
				return err
			}
			c.store(list.Kvs...)
			next := clientv3.WithRev(list.Header.Revision + 1)
			for response := range client.Watch(a.ctx, prefix, clientv3.WithPrefix(), next) {
				if err := response.Err(); err != nil {
					a.lose(lostWatch, fmt.Errorf("%s: %w", prefix, err))
					return err
				}
				for _, event := range response.Events {
					c.store(event.Kv)
				}
			}
			return nil
		})
	})
	return c
}

func (c *cache) store(kvs ...*mvccpb.KeyValue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, kv := range kvs {
		c.revisions[string(kv.Key)] = kv.ModRevision
	}
}

func (c *cache) lacks(kv *mvccpb.KeyValue) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.revisions[string(kv.Key)] < kv.ModRevision
}

// checkCaches waits until each cache has all that a linearizable read returns.
func (a *applications) checkCaches() error {
	lists := map[string]*clientv3.GetResponse{}
	for _, p := range []string{prefix, quietPrefix} {
		err := a.await(func(ctx context.Context) (err error) {
			lists[p], err = a.clients[0].Get(ctx, p, clientv3.WithPrefix())
			return err
		})
		if err != nil {
			return err
		}
	}
	for _, c := range a.caches {
		kvs := lists[c.prefix].Kvs
		eventually(func() bool { return c.ended.Load() || !slices.ContainsFunc(kvs, c.lacks) })
		if c.ended.Load() {
			return fmt.Errorf("%w: the watch of %s has closed without an error", errStale, c.prefix)
		}
		if i := slices.IndexFunc(kvs, c.lacks); i >= 0 {
			return fmt.Errorf("%w: it lacks %v", errStale, kvs[i])
		}
	}
	return nil
}
