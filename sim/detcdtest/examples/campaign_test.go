package examples

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/detcd/detcd/sim/detcdtest"
)

// standBy campaigns to become the primary, and stays it as long as its session lasts.
//
// The bug: Campaign does not end with its session. A standby whose lease expires goes on waiting,
// although it is no longer a candidate.
func standBy(ctx context.Context, client *clientv3.Client, name string) {
	withSessions(ctx, client, func(s *concurrency.Session) {
		campaigning := s.Ctx()
		if *buggy {
			campaigning = ctx
		}
		if concurrency.NewElection(s, "/primary").Campaign(campaigning, name) == nil {
			<-s.Done()
		}
	})
}

func TestCampaign(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		replicas := []string{"db-1", "db-2", "db-3"}
		for _, name := range replicas {
			go standBy(t.Context(), c.Host(name).Client(), name)
		}
		for range 3 {
			c.InjectFaults(30 * time.Second)
			time.Sleep(recoveryTime)

			got, err := c.Host("db-1").Client().Get(t.Context(), "/primary/", clientv3.WithPrefix())
			if err != nil {
				t.Fatal(err)
			}
			if len(got.Kvs) != len(replicas) {
				t.Fatalf("only %d of %d replicas are candidates", len(got.Kvs), len(replicas))
			}
		}
	})
}
