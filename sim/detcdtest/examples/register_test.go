package examples

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/detcd/detcd/sim/detcdtest"
)

// register keeps a service's address in etcd while the service runs.
//
// The bug: it registers only once, so the address is gone for good if the lease expires.
func register(ctx context.Context, client *clientv3.Client, key, address string) {
	withSessions(ctx, client, func(s *concurrency.Session) {
		if _, err := client.Put(ctx, key, address, clientv3.WithLease(s.Lease())); err != nil {
			return
		}
		if *buggy {
			<-ctx.Done()
		}
		<-s.Done()
	})
}

func TestRegister(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		c.Host("api").Go(func(ctx context.Context, client *clientv3.Client) {
			register(ctx, client, "/services/api", "10.0.0.1:80")
		})
		c.InjectFaults(time.Minute)
		time.Sleep(recoveryTime)

		got, err := c.Host("checker").Client().Get(t.Context(), "/services/api")
		if err != nil {
			t.Fatal(err)
		}
		if got.Count != 1 {
			t.Error("the service is running, but not registered")
		}
	})
}
