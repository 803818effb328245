package examples

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// tally adds a worker's items to a shared counter, each exactly once. It stores its progress in
// etcd, and so continues after a restart.
//
// The bug: it stores its progress in a second write, so a crash or an error in between counts an
// item twice.
func tally(ctx context.Context, client *clientv3.Client, worker string) {
	progress := "/tally/" + worker
	repeat(ctx, func() {
		got, err := client.Txn(ctx).
			Then(clientv3.OpGet("/total"), clientv3.OpGet(progress)).Commit()
		if err != nil {
			return
		}
		var unchanged []clientv3.Cmp
		var increments []clientv3.Op
		for i, key := range []string{"/total", progress} {
			n, revision := 0, int64(0)
			for _, kv := range got.Responses[i].GetResponseRange().Kvs {
				n, _ = strconv.Atoi(string(kv.Value))
				revision = kv.ModRevision
			}
			unchanged = append(unchanged,
				clientv3.Compare(clientv3.ModRevision(key), "=", revision))
			increments = append(increments, clientv3.OpPut(key, fmt.Sprint(n+1)))
		}
		if !*buggy {
			client.Txn(ctx).If(unchanged...).Then(increments...).Commit() // the next round checks
			return
		}
		added, err := client.Txn(ctx).If(unchanged...).Then(increments[0]).Commit()
		if err == nil && added.Succeeded {
			client.Do(ctx, increments[1])
		}
	})
}

func TestCounter(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		workers := []string{"worker-1", "worker-2"}
		for _, name := range workers {
			c.Host(name).Go(func(ctx context.Context, client *clientv3.Client) {
				tally(ctx, client, name)
			})
		}
		c.InjectFaults(time.Minute)
		time.Sleep(recoveryTime)

		got, err := c.Host("checker").Client().Get(t.Context(), "/t", clientv3.WithPrefix())
		if err != nil || len(got.Kvs) != len(workers)+1 {
			t.Fatalf("a worker has counted nothing: %v", err)
		}
		total, items := 0, 0
		for _, kv := range got.Kvs {
			n, _ := strconv.Atoi(string(kv.Value))
			if string(kv.Key) == "/total" {
				total = n
			} else {
				items += n
			}
		}
		if total != items {
			t.Errorf("the total is %d after %d items", total, items)
		}
	})
}
