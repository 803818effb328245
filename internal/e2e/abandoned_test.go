package e2e

import (
	"context"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A leader without a majority takes two writes, and their client gives up. The leader stands still
// while the others elect a new one and the key is written anew. Then it comes back.
func TestAbandoned_AWriteDoesNotComeBackOverANewerOne(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3)
	old := c.leader()
	others, at := c.others(old), newClient(t, old)
	put := func(client *clientv3.Client, value string) {
		eventually(t, "a put", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := client.Put(ctx, "door", value)
			return err
		})
	}
	put(at, "closed")
	for _, m := range others {
		m.kill()
	}
	// The two take different ways through the API server.
	for _, write := range []clientv3.Op{clientv3.OpPut("door", "open"), clientv3.OpDelete("door")} {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		if _, err := at.Do(ctx, write); err == nil {
			t.Fatal("a write is acknowledged without a majority")
		}
		cancel()
	}
	old.signal(syscall.SIGSTOP)
	for _, m := range others {
		m.start()
	}
	put(newClient(t, others...), "locked")
	old.signal(syscall.SIGCONT)

	// What the old leader sends again goes before a later write of its own.
	eventually(t, "the old leader writes", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := at.Put(ctx, "later", "")
		return err
	})
	got, err := at.Get(t.Context(), "door")
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "locked" {
		t.Errorf("the door is %v, error %v", got, err)
	}
}
