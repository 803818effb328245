package detcdtest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

func TestCrash_LeavesTheLeaseAndRestartsTheProgram(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		var starts, exits atomic.Int64
		wantRuns := func(wantStarts, wantExits int64) {
			t.Helper()
			time.Sleep(3 * time.Second) // clientv3 retries for a while on a closed client
			if starts.Load() != wantStarts || exits.Load() != wantExits {
				t.Errorf("%d starts and %d exits, want %d and %d",
					starts.Load(), exits.Load(), wantStarts, wantExits)
			}
		}
		host.Go(func(ctx context.Context, client *clientv3.Client) {
			starts.Add(1)
			defer exits.Add(1)
			lease := must(client.Grant(ctx, 10)).ID
			defer client.Revoke(context.Background(), lease)
			must(client.KeepAlive(ctx, lease))
			must(client.Put(ctx, "k", "", clientv3.WithLease(lease)))
			<-ctx.Done()
		})
		wantRuns(1, 0)
		host.Heal() // of a host that runs
		wantRuns(1, 0)

		host.Crash()
		host.Crash()
		wantRuns(1, 1)
		host.Heal()
		wantRuns(2, 1)
		wantVersion(t, c, "k", 2) // the deferred Revoke would have deleted the key

		host.Crash()
		time.Sleep(15 * time.Second)
		wantVersion(t, c, "k", 0)
		host.Go(func(context.Context, *clientv3.Client) { starts.Add(1) })
		wantRuns(2, 2)
		c.Heal()
		wantRuns(4, 2)
	})
}

func TestGo_IgnoresAPanicOfAStoppedProgram(t *testing.T) {
	var panics atomic.Int64
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		host.Go(func(_ context.Context, client *clientv3.Client) {
			<-client.Watch(context.Background(), "k")
			panics.Add(1)
			panic("the watch has ended")
		})
		time.Sleep(time.Second)
		host.Crash()
		host.Heal()
		time.Sleep(time.Second)
	})
	if got := panics.Load(); got != 2 {
		t.Errorf("%d panics, want one at the crash and one at the end", got)
	}
}
