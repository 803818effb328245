package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// These tests are of what the API does not promise, but etcd does, and clients rely on.

// Cluster API takes a member for ill whose status has any error.
func TestHabit_RequestsThatWaitAreNoErrorOfStatus(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2)
	m := c.leader()
	client := newClient(t, m)
	c.others(m)[0].kill()
	ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
	var puts sync.WaitGroup
	defer puts.Wait()
	defer cancel()
	for range 40 {
		puts.Go(func() { client.Put(ctx, "k", "v") })
	}
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		s, err := client.Status(t.Context(), m.client)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range s.Errors {
			if e != rpctypes.ErrNoLeader.Error() {
				t.Fatalf("the status has the error %q", e)
			}
		}
	}
}
