package app

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func Register(ctx context.Context, client *clientv3.Client) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
		if err != nil {
			continue
		}
		if _, err := client.Put(ctx, "/api", "up", clientv3.WithLease(session.Lease())); err == nil {
			<-ctx.Done()
		}
		session.Close()
	}
}
