package examples

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"

	"github.com/detcd/detcd/sim/detcdtest"
)

// These two tests fail because of defects in clientv3 3.7.3, not in the programs here. Its recipes
// take a canceled watch for the event that they wait for. Both defects also occur with etcd 3.7.3.

func skipUnlessBuggy(t *testing.T) {
	if !*buggy {
		t.Skip("shows a defect of clientv3: run it with -buggy")
	}
}

// Barrier.Wait returns nil after a compaction, although the barrier is still held.
func TestBarrier(t *testing.T) {
	skipUnlessBuggy(t)
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		if err := recipe.NewBarrier(host.Client(), "/gate").Hold(); err != nil {
			t.Fatal(err)
		}
		host.Go(func(ctx context.Context, client *clientv3.Client) {
			if recipe.NewBarrier(client, "/gate").Wait() == nil && ctx.Err() == nil {
				t.Error("Wait returned nil, but the barrier is held")
			}
		})
		c.InjectFaults(2 * time.Minute)
	})
}

// Queue.Dequeue dereferences a nil event after a compaction. This test scripts the faults.
func TestQueue(t *testing.T) {
	skipUnlessBuggy(t)
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		host := c.Host("app")
		host.Go(func(_ context.Context, client *clientv3.Client) {
			recipe.NewQueue(client, "/jobs").Dequeue()
		})
		time.Sleep(time.Second)
		c.Compact()
		host.Disconnect()
		time.Sleep(time.Second)
	})
}
