package embed

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
)

// startThree starts a cluster whose members keep few entries for a lagging one.
func startThree(t *testing.T) ([]Config, []*Member) {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	peers := processtest.Addresses(t, 3)
	configs, members, errs := make([]Config, 3), make([]*Member, 3), make([]error, 3)
	var starts sync.WaitGroup
	for i, peer := range peers {
		configs[i] = Config{Dir: t.TempDir(), Adjust: func(c *config.Member) {
			c.Name = fmt.Sprint("m", i)
			c.InitialCluster = fmt.Sprintf("m0=http://%s,m1=http://%s,m2=http://%s",
				peers[0], peers[1], peers[2])
			c.ListenPeerURLs = []url.URL{{Scheme: "http", Host: peer}}
			c.AdvertisePeerURLs = c.ListenPeerURLs
			c.CatchUpEntries, c.UnsafeNoFsync = 1, true
		}}
		starts.Go(func() { members[i], errs[i] = Start(ctx, configs[i]) })
	}
	starts.Wait()
	must(t, errs...)
	for _, m := range members {
		t.Cleanup(func() { _ = m.Close() })
	}
	return configs, members
}

// outgrowWAL writes until a member has released the WAL that it has now. Its state does not grow.
func outgrowWAL(t *testing.T, c Config, m *Member) {
	segments, err := filepath.Glob(filepath.Join(c.Dir, "detcd", "member", "wal", "wal-*.seg"))
	must(t, err)
	eventually(t, "the WAL is released", func() bool {
		_, _ = m.Client().Delete(t.Context(), strings.Repeat("k", 1<<20)) // repeated anyway
		_, err := os.Stat(slices.Max(segments))
		return os.IsNotExist(err)
	})
}

// The state takes more than half of the memory, so the member must reopen to load a snapshot.
func TestStart_CatchesUpWithMemoryForOneState(t *testing.T) {
	suite.Long(t, suite.RealTime)
	// The limit is meant for one member, not for the collector of all three.
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 40))
	const limit, keys, keyBytes, batch = 160 << 20, 10_000, 8 << 10, 100
	configs, members := startThree(t)
	ctx := t.Context()
	for i := 0; i < keys; i += batch {
		var puts []clientv3.Op
		for j := range batch {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("%*d", keyBytes, i+j), ""))
		}
		_, err := members[2].Client().Txn(ctx).Then(puts...).Commit()
		must(t, err)
	}
	_, err := members[2].Client().Defragment(ctx, "http://embedded") // takes a snapshot
	must(t, err, members[2].Close())
	outgrowWAL(t, configs[0], members[0])
	outgrowWAL(t, configs[1], members[1])

	core, logged := observer.New(zap.WarnLevel)
	m := start(t, Config{
		Dir: configs[2].Dir, ClientURLs: []string{"http://127.0.0.1:0"}, Logger: zap.New(core),
		Adjust: func(c *config.Member) {
			configs[2].Adjust(c)
			c.MemoryLimit = limit
		},
	})
	if n := logged.FilterMessageSnippet("restarting the member").Len(); n != 1 {
		t.Errorf("it has reopened %d times, want once", n)
	}
	remote, err := clientv3.NewFromURLs(m.Endpoints())
	must(t, err)
	defer remote.Close()
	for _, client := range []*clientv3.Client{m.Client(), remote} {
		got, err := client.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil || got.Count != keys {
			t.Errorf("got %v and the error %v, want %d keys", got, err, keys)
		}
	}
	if len(m.Failed()) > 0 {
		t.Error(<-m.Failed())
	}
}
