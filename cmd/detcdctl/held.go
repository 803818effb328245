package main

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// rewatchPause is the delay before a held key is read again, after its watch has ended.
const rewatchPause = time.Second

// whileHeld returns a context that ends when the key of a lock or election is lost: it is deleted,
// or its session ends. The session alone misses a deletion, and notices a revocation only at its
// next renewal.
func whileHeld(s *concurrency.Session, key string) (context.Context, context.CancelFunc) {
	held, cancel := context.WithCancel(s.Ctx())
	go func() {
		defer cancel()
		for !awaitDeletion(held, s.Client(), key) {
			select {
			case <-held.Done():
				return
			case <-time.After(rewatchPause):
			}
		}
	}()
	return held, cancel
}

// awaitDeletion returns true once the key is gone, or false if it cannot tell any more.
func awaitDeletion(ctx context.Context, c *clientv3.Client, key string) bool {
	now, err := c.Get(ctx, key)
	if err != nil || len(now.Kvs) == 0 {
		return err == nil
	}
	next := clientv3.WithRev(now.Header.GetRevision() + 1)
	for response := range c.Watch(ctx, key, next, clientv3.WithFilterPut()) {
		if len(response.Events) > 0 {
			return true
		}
	}
	return false
}
