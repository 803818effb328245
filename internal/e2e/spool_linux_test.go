package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The state takes more than half of the memory. The process must release the old one before it
// loads the new one, and needs no supervisor for that. That restart must not rearm a forgotten
// --force-new-cluster, which the first start has consumed.
func TestCatchUp_WithMemoryForOneState(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	const limit, keys, keyBytes, batch = 160 << 20, 10_000, 8 << 10, 100
	c := startCluster(t, 3, "--snapshot-catchup-entries=1", "--force-new-cluster")
	lagging := c.others(c.leader())[0]
	others := c.others(lagging)
	client, ctx := newClient(t, others...), t.Context()
	for i := 0; i < keys; i += batch {
		var puts []clientv3.Op
		for j := range batch {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("%*d", keyBytes, i+j), ""))
		}
		must[*clientv3.TxnResponse](t)(client.Txn(ctx).Then(puts...).Commit())
	}
	must[*clientv3.GetResponse](t)(newClient(t, lagging).Get(ctx, "k"))
	must[*clientv3.DefragmentResponse](t)(client.Defragment(ctx, lagging.client))
	lagging.kill()
	newest := []string{slices.Max(others[0].segments(t)), slices.Max(others[1].segments(t))}
	for i, m := range others {
		needed := newest[i]
		eventually(t, m.name+" releases the entries that the member lacks", func() error {
			for range 10 { // these grow only the WAL
				must[*clientv3.DeleteResponse](t)(client.Delete(ctx, strings.Repeat("k", 1<<20)))
			}
			if slices.Contains(m.segments(t), needed) {
				return fmt.Errorf("it still has %s", needed)
			}
			return nil
		})
	}

	lagging.flags = append(lagging.flags, fmt.Sprint("--memory-limit=", limit))
	lagging.start()
	const restart = "restarting the member"
	for _, line := range []string{"alongside its current state", restart} {
		eventually(t, "it logs "+line, func() error {
			put(t, client, "k", "v")
			if !strings.Contains(lagging.logText(), line) {
				return fmt.Errorf("its log ends with %s", lagging.logTail())
			}
			return nil
		})
	}
	lagging.awaitServing()
	got := must[*clientv3.GetResponse](t)(
		newClient(t, lagging).Get(ctx, "", clientv3.WithPrefix(), clientv3.WithCountOnly()))
	restarts := strings.Count(lagging.logText(), restart)
	peak := peakOf(lagging.process.Process().Pid)
	t.Logf("peak: %d MiB", peak>>20)
	// The limit covers neither the binary's pages nor the collector's delay.
	if got.Count != keys+1 || restarts != 1 || peak > limit+50<<20 {
		t.Errorf("%d keys after %d restarts, with %d MiB", got.Count, restarts, peak>>20)
	}

	lagging.stop()
	put(t, client, "missed", "v")
	lagging.start()
	lagging.awaitServing()
	restarted := newClient(t, lagging)
	got = must[*clientv3.GetResponse](t)(restarted.Get(ctx, "missed"))
	list := must[*clientv3.MemberListResponse](t)(restarted.MemberList(ctx))
	if got.Count != 1 || len(list.Members) != 3 {
		t.Errorf("forced again: it has %d of 1 keys, and %d members", got.Count, len(list.Members))
	}
}
