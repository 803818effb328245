package examples

import (
	"context"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// lead takes a key under a lease. It calls leadUntil with the time up to which no other replica can
// lead, or with the zero time when it resigns. That time is two seconds before the lease can
// expire, counted from the request that renewed it.
//
// The bug: it leads until a renewal fails, and during a partition the renewal only waits.
func lead(ctx context.Context, client *clientv3.Client, leadUntil func(time.Time)) {
	const ttl, margin = 10, 2
	repeat(ctx, func() {
		lease, err := client.Grant(ctx, ttl)
		if err != nil {
			return
		}
		defer client.Revoke(ctx, lease.ID)
		won, err := client.Txn(ctx).If(clientv3.Compare(clientv3.Version("/leader"), "=", 0)).
			Then(clientv3.OpPut("/leader", "", clientv3.WithLease(lease.ID))).Commit()
		if err != nil || !won.Succeeded {
			return
		}
		defer leadUntil(time.Time{})
		for ; ; time.Sleep(time.Second) {
			renewed := time.Now()
			if _, err := client.KeepAliveOnce(ctx, lease.ID); err != nil {
				return
			}
			if *buggy {
				renewed = renewed.Add(time.Hour)
			}
			leadUntil(renewed.Add((ttl - margin) * time.Second))
		}
	})
}

func TestLeader(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		var mu sync.Mutex
		until := map[context.Context]time.Time{} // for each run of a replica
		leaders := func() (n int) {
			for run, end := range until {
				if run.Err() == nil && time.Now().Before(end) {
					n++
				}
			}
			return n
		}
		replica := func(ctx context.Context, client *clientv3.Client) {
			lead(ctx, client, func(end time.Time) {
				mu.Lock()
				defer mu.Unlock()
				until[ctx] = end
				if leaders() > 1 && !t.Failed() {
					t.Error("two replicas lead")
				}
			})
		}
		c.Host("replica-1").Go(replica)
		c.Host("replica-2").Go(replica)
		c.InjectFaults(2 * time.Minute)
		time.Sleep(recoveryTime)

		mu.Lock()
		defer mu.Unlock()
		if leaders() == 0 {
			t.Error("no replica leads")
		}
	})
}
