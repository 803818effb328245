package examples

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// followRoute keeps a variable equal to a key. If a watch fails, it tries the next member.
//
// The bug: it does not require a leader. A member that is partitioned from its peers then keeps the
// watch open, and sends nothing.
func followRoute(ctx context.Context, members []*clientv3.Client, key string, route *atomic.Value) {
	if !*buggy {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	attempt := 0
	repeat(ctx, func() {
		client := members[attempt%len(members)]
		attempt++
		got, err := client.Get(ctx, key)
		if err != nil {
			return
		}
		for _, kv := range got.Kvs {
			route.Store(string(kv.Value))
		}
		for response := range client.Watch(ctx, key, clientv3.WithRev(got.Header.Revision+1)) {
			for _, e := range response.Events {
				route.Store(string(e.Kv.Value))
			}
		}
	})
}

// This test scripts its fault. InjectFaults heals before it returns, which would hide the bug.
func TestSilentWatch(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		var route atomic.Value
		proxy := c.Host("proxy")
		members := []*clientv3.Client{proxy.Client(c.Member(0)), proxy.Client(c.Member(1))}
		go followRoute(t.Context(), members, "/route", &route)
		time.Sleep(time.Second)

		c.Member(0).Partition()
		admin := c.Host("admin").Client(c.Leader())
		if _, err := admin.Put(t.Context(), "/route", "green"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(recoveryTime)
		if got := route.Load(); got != "green" {
			t.Errorf("the route is %v, want green", got)
		}
	})
}
