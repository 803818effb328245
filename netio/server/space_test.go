package server

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const mb = 1 << 20

// A member that is filled refuses puts while it can still start again, takes deletions, and serves
// puts once there is room.
func TestSpace_AMemberThatIsFilledCanStartAgain(t *testing.T) {
	defer leaveGoAlone()()
	c := loopback(t)
	c.MemoryLimit, c.QuotaBytes = 32*mb, -1
	s := start(t, c)
	client := dial(t, s)
	var err error
	for i := 0; err == nil; i++ {
		if i > 1000 {
			t.Fatal("it takes whatever comes")
		}
		err = putKeys(t, client, "k", i)
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatal(err)
	}
	if err := s.Close(bounded(t)); err != nil {
		t.Fatal(err)
	}
	s = start(t, c)
	client = dial(t, s)
	if _, err := client.Put(bounded(t), "k", ""); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("a put after a restart: error %v", err)
	}
	deleted, err := client.Delete(bounded(t), "", clientv3.WithPrefix())
	if err == nil {
		_, err = client.Compact(bounded(t), deleted.Header.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	await(t, "room again", func() bool {
		_, err := client.Put(bounded(t), "k", "")
		return err == nil
	})
}
