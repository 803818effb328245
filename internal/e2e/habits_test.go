package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// These tests are of what the API does not promise, but etcd does, and clients rely on.

// APISIX uses them as barriers, and counts the answers.
func TestHabit_EachProgressRequestIsAnswered(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	s := openWatch(t, startCluster(t, 1).members[0])
	s.created(&pb.WatchCreateRequest{Key: []byte("k")})
	for range 50 {
		s.requestProgress()
	}
	for range 50 {
		if r := s.next(); r.WatchId != -1 || len(r.Events) > 0 {
			t.Fatalf("the answer to a progress request is %v", r)
		}
	}
}

// Clients of gRPC's C core name gzip, and send small requests as they are.
func TestHabit_WhoNamesGzipIsAnsweredWithIt(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1).members[0]
	putValues(t, newClient(t, m), "large", 1, 850_000)
	c := dialFrames(t, m, 1<<20)
	a := c.succeeds("a get", c.call("KV/Range", &pb.RangeRequest{Key: []byte("large0")}, "grpc-encoding", "gzip"))
	if len(a.Body) == 0 || len(a.Body) > 10_000 || a.Body[0] != 1 {
		t.Errorf("the answer has %d bytes, and is not compressed", len(a.Body))
	}
}

// Cluster API takes a member for ill whose status has any error.
func TestHabit_RequestsThatWaitAreNoErrorOfStatus(t *testing.T) {
	suite.Long(t, suite.RealTime)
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
