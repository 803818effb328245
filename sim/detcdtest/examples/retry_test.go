package examples

import (
	"context"
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/detcdtest"
)

// submitJobs submits one job after another, and retries on errors. Each write starts a job.
//
// The bug: it takes an error to mean that the write had no effect, so a job can start twice.
func submitJobs(ctx context.Context, client *clientv3.Client) {
	n := 1
	repeat(ctx, func() {
		key, submit := fmt.Sprint("/jobs/", n), client.Txn(ctx)
		if !*buggy {
			submit = submit.If(clientv3.Compare(clientv3.Version(key), "=", 0))
		}
		if _, err := submit.Then(clientv3.OpPut(key, "run")).Commit(); err == nil {
			n++
		}
	})
}

func TestRetry(t *testing.T) {
	detcdtest.Run(t, config(), func(t *testing.T, c *detcdtest.Cluster) {
		go submitJobs(t.Context(), c.Host("scheduler").Client())
		c.InjectFaults(time.Minute)
		time.Sleep(recoveryTime)

		jobs, err := c.Host("checker").Client().Get(t.Context(), "/jobs/", clientv3.WithPrefix())
		if err != nil || jobs.Count == 0 {
			t.Fatalf("no jobs: %v", err)
		}
		for _, kv := range jobs.Kvs {
			if kv.Version > 1 {
				t.Errorf("%s was submitted %d times", kv.Key, kv.Version)
			}
		}
	})
}
