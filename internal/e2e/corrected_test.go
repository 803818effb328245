package e2e

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// besideEtcd runs a test on a single member of the server under test, and of stock etcd. The test
// starts the member.
func besideEtcd(t *testing.T, test func(t *testing.T, m *member, isEtcd bool)) {
	clusterBesideEtcd(t, 1, func(t *testing.T, c *cluster, isEtcd bool) {
		test(t, c.members[0], isEtcd)
	})
}

// clusterBesideEtcd is besideEtcd for a cluster of n members.
func clusterBesideEtcd(t *testing.T, n int, test func(t *testing.T, c *cluster, isEtcd bool)) {
	t.Run("detcd", func(t *testing.T) { test(t, newCluster(t, n), stockEtcd) })
	t.Run("etcd", func(t *testing.T) {
		c := newCluster(t, n)
		for _, m := range c.members {
			m.runBuild(stockServer(t))
		}
		test(t, c, true)
	})
}

// correction is a request to which etcd responds wrongly. Its function checks that the nearest
// ordinary use works, and reports whether the response is right.
type correction func(t *testing.T, ctx context.Context, c *clientv3.Client) (right bool)

func TestCorrections_OfEtcdsResponses(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, isRight := range map[string]correction{
		"a sort with a limit":      sortsBeforeTheLimit,
		"the lease of a key alone": listsLeases,
		"a longer election name":   separatesElections,
		"a compare's operand":      refusesAnotherOperand,
		"the empty password":       refusesTheEmptyPassword,
	} {
		t.Run(name, func(t *testing.T) {
			besideEtcd(t, func(t *testing.T, m *member, isEtcd bool) {
				m.flags = append(m.flags, "--bcrypt-cost=4")
				m.start()
				m.awaitServing()
				if right := isRight(t, t.Context(), newClient(t, m)); right == isEtcd {
					t.Errorf("the response is right: %v", right)
				}
			})
		})
	}
}

func sortsBeforeTheLimit(t *testing.T, ctx context.Context, c *clientv3.Client) bool {
	for _, key := range []string{"q/z", "q/y", "q/c", "q/b", "q/a"} {
		put(t, c, key, "")
	}
	first := func(target clientv3.SortTarget) string {
		return string(must[*clientv3.GetResponse](t)(c.Get(ctx, "q/", clientv3.WithPrefix(),
			clientv3.WithSort(target, clientv3.SortNone), clientv3.WithLimit(1))).Kvs[0].Key)
	}
	if key := first(clientv3.SortByKey); key != "q/a" {
		t.Errorf("the first key is %s", key)
	}
	return first(clientv3.SortByCreateRevision) == "q/z"
}

func listsLeases(t *testing.T, ctx context.Context, c *clientv3.Client) bool {
	lease := must[*clientv3.LeaseGrantResponse](t)(c.Grant(ctx, 600)).ID
	noError(t, errorOf(c.Put(ctx, "k", "v", clientv3.WithLease(lease))))
	kv := must[*clientv3.GetResponse](t)(c.Get(ctx, "k", clientv3.WithKeysOnly())).Kvs[0]
	if len(kv.Value) > 0 {
		t.Errorf("the key has the value %q", kv.Value)
	}
	return kv.Lease == int64(lease)
}

// The candidate uses clientv3's recipe, whose keys the service must still find.
func separatesElections(t *testing.T, ctx context.Context, c *clientv3.Client) bool {
	session := must[*concurrency.Session](t)(concurrency.NewSession(c))
	defer session.Close()
	noError(t, concurrency.NewElection(session, "svc/shard").Campaign(ctx, "worker"))
	service := v3electionpb.NewElectionClient(c.ActiveConnection())
	noError(t, errorOf(service.Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte("svc/shard")})))
	_, err := service.Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte("svc")})
	return err != nil
}

// The key is missing, so only a compare with zero holds.
func refusesAnotherOperand(t *testing.T, ctx context.Context, c *clientv3.Client) bool {
	holds := func(operand int64) (bool, error) {
		resp, err := pb.NewKVClient(c.ActiveConnection()).Txn(ctx, &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: []byte("k"), Target: pb.Compare_VERSION,
				TargetUnion: &pb.Compare_ModRevision{ModRevision: operand}}}})
		return resp.GetSucceeded(), err
	}
	if succeeded, err := holds(0); !succeeded {
		t.Errorf("a compare with a zero of another kind fails: %v", err)
	}
	_, err := holds(2)
	return err != nil
}

// Tools add the user of a certificate with an empty password.
func refusesTheEmptyPassword(t *testing.T, ctx context.Context, c *clientv3.Client) bool {
	noError(t, errorOf(c.UserAdd(ctx, "certified", "")))
	enableAuth(t, c, aliceLogin.Password)
	noError(t, errorOf(c.Authenticate(ctx, "alice", aliceLogin.Password)))
	_, emptyErr := c.Authenticate(ctx, "certified", "")
	_, zeroErr := c.Authenticate(ctx, "certified", "\x00") // the same to bcrypt
	return emptyErr != nil && zeroErr != nil
}
