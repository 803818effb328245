package e2e

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestTerminated_RollingRestartsFailNoPut(t *testing.T) {
	suite.Long(t, suite.RealTime)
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

// waitInQueues has one lease hold a lock and an election under q/, and another wait for both through
// conn. It returns the leases, and the waits.
func waitInQueues(
	s services, conn *grpc.ClientConn,
) (holder, waiter clientv3.LeaseID, waits []*attempt[any]) {
	holder, waiter = grant(s.t, s.kv, 600), grant(s.t, s.kv, 600)
	locked(s.t, s.beginLock("q/lock", holder))
	locked(s.t, s.beginLock("q/election", holder))
	waits = append(waits, begin(s.t, "lock", func(ctx context.Context) (any, error) {
		request := &v3lockpb.LockRequest{Name: []byte("q/lock"), Lease: int64(waiter)}
		return v3lockpb.NewLockClient(conn).Lock(ctx, request)
	}), begin(s.t, "campaign", func(ctx context.Context) (any, error) {
		request := &v3electionpb.CampaignRequest{Name: []byte("q/election"), Lease: int64(waiter)}
		return v3electionpb.NewElectionClient(conn).Campaign(ctx, request)
	}))
	s.queued("q", 4)
	return holder, waiter, waits
}

func TestTerminated_AFailedLockWaitLeavesNoKey(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.leader()
	followers := c.others(leader)
	s := servicesOf(t, followers[1])
	for _, m := range []*member{followers[0], leader} {
		holder, _, waits := waitInQueues(s, dialRaw(t, m))
		m.stop()
		for _, wait := range waits {
			if _, err := wait.result(); status.Code(err) != codes.Unavailable {
				t.Errorf("%s at %s: got %v, want Unavailable", wait.what, m.name, err)
			}
		}
		noError(t, errorOf(s.kv.Revoke(t.Context(), holder)))
		s.queued("q", 0)
		m.start()
		m.awaitServing()
	}
}

func TestTerminated_Clientv3KeepsItsLockWaitsAndQuietWatch(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t) // etcd fails both
	c := startCluster(t, 3)
	stopping, s := c.members[0], servicesOf(t, c.members[1])
	client := servicesOf(t, stopping).kv
	watch := client.Watch(t.Context(), "quiet")
	holder, _, waits := waitInQueues(s, client.ActiveConnection())
	noError(t, errorOf(client.Compact(t.Context(), put(t, client, "busy", ""))))
	client.SetEndpoints(endpoints(c.members)...) // the calls stay where they are

	stopping.stop()
	noError(t, errorOf(s.kv.Revoke(t.Context(), holder)))
	for _, wait := range waits {
		noError(t, errorOf(wait.result()))
	}
	wantEvent(t, watch, put(t, s.kv, "quiet", ""))
}
