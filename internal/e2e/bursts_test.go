package e2e

import (
	"context"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A program loads its data in parallel, over one connection, and reads as fast as it can.
func TestBurst_OfGetsAndTransactions(t *testing.T) {
	suite.Long(t, suite.RealTime)
	m := startCluster(t, 1).members[0]
	putValues(t, newClient(t, m), "large", 1, 50_000)
	kv, get := pb.NewKVClient(dialRaw(t, m)), &pb.RangeRequest{Key: []byte("large0")}
	atOnce(t, "gets", 3000, func(ctx context.Context, _ int) error {
		_, err := kv.Range(ctx, get)
		return err
	})
	atOnce(t, "transactions that write", 3000, func(ctx context.Context, i int) error {
		_, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: fmt.Append(nil, "k", i)}}},
			{Request: &pb.RequestOp_RequestRange{RequestRange: get}},
		}})
		return err
	})
}

// All who are behind one proxy are one client.
func TestBurst_OfLists(t *testing.T) {
	suite.Long(t, suite.RealTime)
	m := startCluster(t, 1).members[0]
	putValues(t, newClient(t, m), "svc/", 300, 1000)
	kv := pb.NewKVClient(dialRaw(t, m))
	for what, list := range map[string]*pb.RangeRequest{
		"lists": {}, "serializable lists": {Serializable: true}, "lists of keys": {KeysOnly: true},
	} {
		list.Key, list.RangeEnd = []byte("svc/"), []byte("svc0")
		atOnce(t, what, 600, func(ctx context.Context, _ int) error {
			r, err := kv.Range(ctx, list)
			if err == nil && len(r.Kvs) != 300 {
				err = fmt.Errorf("%d keys", len(r.Kvs))
			}
			return err
		})
	}
}

// Kubernetes' API server opens a stream for each resource at its start. etcd's client gives a watch
// up for good that is refused for want of memory.
func TestBurst_OfWatchesUnderAMemoryLimit(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	var flags []string
	if !stockEtcd {
		flags = []string{"--memory-limit", fmt.Sprint(512 << 20)}
	}
	m := startCluster(t, 1, flags...).members[0]
	watches := make([]clientv3.WatchChan, 100)
	clients := make([]*clientv3.Client, len(watches))
	for i := range clients {
		clients[i] = newClient(t, m)
	}
	next := func(ctx context.Context, i int) error {
		select {
		case r, open := <-watches[i]:
			if r.Err() == nil && !open {
				return fmt.Errorf("it has ended")
			}
			return r.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	atOnce(t, "watches that begin", len(watches), func(ctx context.Context, i int) error {
		watches[i] = clients[i].Watch(t.Context(), "k0", clientv3.WithCreatedNotify())
		return next(ctx, i)
	})
	putValues(t, clients[0], "k", 1, 1)
	atOnce(t, "watches that wait for an event", len(watches), next)
}
