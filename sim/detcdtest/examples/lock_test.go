package examples

import (
	"context"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/detcd/detcd/sim/detcdtest"
)

// count increments a counter under a lock, again and again.
//
// The bug: it writes without checking that it still holds the lock. A former holder then
// overwrites the increments of its successors.
func count(ctx context.Context, client *clientv3.Client) {
	withSessions(ctx, client, func(s *concurrency.Session) {
		lock := concurrency.NewMutex(s, "/lock")
		if lock.Lock(s.Ctx()) != nil {
			return
		}
		got, err := client.Get(ctx, "/counter")
		if err != nil {
			return
		}
		n := 0
		if got.Count > 0 {
			n, _ = strconv.Atoi(string(got.Kvs[0].Value))
		}
		time.Sleep(2 * time.Second) // the work that the lock protects
		write := client.Txn(ctx)
		if !*buggy {
			write = write.If(lock.IsOwner())
		}
		write.Then(clientv3.OpPut("/counter", strconv.Itoa(n+1))).Commit()
	})
}

func TestLock(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		c.Host("worker-1").Go(count)
		c.Host("worker-2").Go(count)
		c.InjectFaults(2 * time.Minute)
		time.Sleep(recoveryTime)

		got, err := c.Host("checker").Client().Get(t.Context(), "/counter")
		if err != nil || got.Count == 0 {
			t.Fatalf("no counter: %v", err)
		}
		if kv := got.Kvs[0]; string(kv.Value) != strconv.FormatInt(kv.Version, 10) {
			t.Errorf("the counter is %s after %d increments", kv.Value, kv.Version)
		}
	})
}
