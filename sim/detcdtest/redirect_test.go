package detcdtest_test

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// The simulator checks this with a model of clientv3. This is the real client.
func TestRedirect_APartitionedMemberFailsNoClient(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		lease := must(client.Grant(t.Context(), 10))
		must(client.KeepAlive(t.Context(), lease.ID))
		must(client.Put(t.Context(), "leased", "", clientv3.WithLease(lease.ID)))
		for i := range 3 {
			c.Member(i).Partition()
			time.Sleep(3 * time.Second)
			for range 15 {
				err := putWithin(t, client, 5*time.Second, "k")
				if err != nil {
					t.Fatalf("with %v partitioned: %v", c.Member(i), err)
				}
				time.Sleep(time.Second)
			}
			c.Member(i).Heal()
			time.Sleep(5 * time.Second)
		}
		wantVersion(t, c, "k", 45) // no write was applied twice
		wantVersion(t, c, "leased", 1)
	})
}

// clientv3 gives up after 100 attempts. They must outlast an outage that its deadline would.
func TestRedirect_RetriesLastUntilTheDeadline(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		clients := []*clientv3.Client{c.Host("one").Client(c.Member(0)), c.Host("all").Client()}
		for _, deadline := range []time.Duration{10 * time.Second, time.Minute} {
			for _, client := range clients {
				for i := range 3 {
					c.Member(i).Partition()
				}
				time.Sleep(3 * time.Second)
				healed := make(chan struct{})
				time.AfterFunc(deadline-4*time.Second, func() {
					defer close(healed)
					c.Heal()
				})
				err := putWithin(t, client, deadline, "k")
				<-healed // the put needs only a quorum, and Heal waits for all members
				if err != nil {
					t.Fatalf("with %v and a deadline of %v: %v", client.Endpoints(), deadline, err)
				}
			}
		}
	})
}
