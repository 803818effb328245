package e2e

import (
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestTerminated_RollingRestartsFailNoPut(t *testing.T) {
	c := startCluster(t, 3)
	s := startStorm(t, c, 50)
	rounds := 2
	if full {
		rounds = 10
	}
	for range rounds {
		for _, m := range c.members {
			s.awaitAcks(200)
			m.stop()
			m.start()
			m.awaitServing()
			s.reconnect()
		}
	}
	t.Logf("%d puts failed or took too long", s.unacked.Load())
	if err := s.lastError.Load(); err != nil {
		t.Errorf("a put failed: %v", *err)
	}
	s.check(c)
}

func TestTerminated_ALockWaitCanBeRepeated(t *testing.T) {
	c := startCluster(t, 3)
	stopping, other := newClient(t, c.members[0]), newClient(t, c.members[1])
	lock := func(at *clientv3.Client, lease clientv3.LeaseID) error {
		request := &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(lease)}
		_, err := v3lockpb.NewLockClient(at.ActiveConnection()).Lock(t.Context(), request)
		return err
	}
	var leases []clientv3.LeaseID
	for range 2 {
		granted, err := other.Grant(t.Context(), 600)
		if err != nil {
			t.Fatal(err)
		}
		leases = append(leases, granted.ID)
	}
	if err := lock(other, leases[0]); err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	go func() { result <- lock(stopping, leases[1]) }()
	bothQueued := func() error {
		got, err := other.Get(t.Context(), "lock/", clientv3.WithPrefix())
		if err == nil && got.Count != 2 {
			err = fmt.Errorf("the queue has %d keys", got.Count)
		}
		return err
	}
	eventually(t, "the second call waits", bothQueued)

	c.members[0].stop()
	if err := <-result; status.Code(err) != codes.Unavailable {
		t.Errorf("the wait ends with %v, want Unavailable", err)
	}
	if err := bothQueued(); err != nil {
		t.Error(err)
	}
	if _, err := other.Revoke(t.Context(), leases[0]); err != nil {
		t.Fatal(err)
	}
	if err := lock(other, leases[1]); err != nil {
		t.Error(err)
	}
}
