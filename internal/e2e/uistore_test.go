package e2e

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The web UI shows and edits a store that exceeds each of its page sizes. The steps are in
// netio/ui/page/test/store.mjs, and compare the page with the API.
func TestUI_OnALargeStore(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	browser := browserBinary(t)
	c := startCluster(t, 1, "--ui", "--bcrypt-cost=4", "--max-txn-ops=1000")
	voter := c.members[0]
	learner, _ := c.addMember(voter, true)
	learner.flags = append(learner.flags, "--ui")
	learner.start()
	client := newClient(t, voter)
	fillLargeStore(t, client)
	learner.awaitServing()
	runInBrowser(t, "store.mjs", map[string]any{
		"browser": browser, "voter": "http://" + voter.client, "learner": "http://" + learner.client,
		"tools": filepath.Dir(ourEtcdctl(t)),
	}, c, client)
}

// fillLargeStore writes 100,000 keys, and grants 5,000 leases. Of these, 500 contend for
// locks/deploy, in an order that is neither that of their IDs nor that of their expiry. 120 hold a
// lock each, and lease 1 has 130 keys.
func fillLargeStore(t *testing.T, client *clientv3.Client) {
	t.Helper()
	var grants errgroup.Group
	grants.SetLimit(64)
	leases := make([]clientv3.LeaseID, 5000)
	for i := range leases {
		leases[i] = clientv3.LeaseID(i + 1)
		if i > 0 {
			leases[i] += 0x0123 << 48 // its name begins with a zero
		}
		grants.Go(func() error {
			request := &pb.LeaseGrantRequest{ID: int64(leases[i]), TTL: int64(3600 + i)}
			_, err := clientv3.RetryLeaseClient(client).LeaseGrant(t.Context(), request)
			return err
		})
	}
	if err := grants.Wait(); err != nil {
		t.Fatal(err)
	}
	var ops []clientv3.Op
	for i := range 100_000 {
		ops = append(ops, clientv3.OpPut(fmt.Sprintf("bulk/%02d/item-%06d", i/2000, i), "v"))
	}
	for i := range 130 {
		ops = append(ops, clientv3.OpPut(fmt.Sprintf("leased/%03d", i), "", clientv3.WithLease(1)))
	}
	for i, lease := range leases[4000:4120] {
		key := fmt.Sprintf("locks/job-%03d/%x", i, lease)
		ops = append(ops, clientv3.OpPut(key, "", clientv3.WithLease(lease)))
	}
	transactions := slices.Collect(slices.Chunk(ops, 1000))
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(500) {
		lease := leases[4500+i]
		key, value := fmt.Sprintf("locks/deploy/%x", lease), fmt.Sprint("worker-", i)
		transactions = append(transactions,
			[]clientv3.Op{clientv3.OpPut(key, value, clientv3.WithLease(lease))})
	}
	for _, ops := range transactions {
		if _, err := client.Txn(t.Context()).Then(ops...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
}
