package detcdtest_test

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/detcdtest"
)

func TestRun_KeepsCryptoRandRandom(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		run(t, func(t *testing.T, _ *detcdtest.Cluster) {
			key := make([]byte, 16)
			must(rand.Reader.Read(key))
			seen[string(key)] = true
			if name := fmt.Sprintf("%T", rand.Reader); name != "rand.reader" {
				t.Errorf("crypto/rand.Reader is a %s", name)
			}
		})
	}
	if len(seen) != 2 {
		t.Error("two runs of a seed drew the same key")
	}
}

func TestRun_InParallelTests(t *testing.T) {
	for i := range 4 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			detcdtest.Run(t, detcdtest.Config{Seed: uint64(i), Seeds: 2},
				func(t *testing.T, c *detcdtest.Cluster) {
					must(c.Host("app").Client().Put(t.Context(), "k", strings.Repeat("v", 8<<10)))
					c.InjectFaults(time.Minute)
					wantVersion(t, c, "k", 1)
				})
		})
	}
}

func TestRun_LeavesNoGoroutines(t *testing.T) {
	run(t, func(t *testing.T, c *detcdtest.Cluster) {
		c.Host("app").Client().Watch(t.Context(), "k")
		go c.InjectFaults(time.Hour)
		time.Sleep(time.Minute)
		c.Member(0).Kill()
		c.Member(1).Kill()
		c.Member(2).Kill()
		c.Member(0).Heal()
		c.Host("app").Partition()
		c.Host("app").Client()
	})
	stacks := make([]byte, 1<<20)
	for g := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if strings.Contains(g, "(durable)") {
			t.Error(g)
		}
	}
}

func TestRun_TriesEachSeedOnce(t *testing.T) {
	var seeds []uint64
	detcdtest.Run(t, detcdtest.Config{Seed: 7, Seeds: 3}, func(_ *testing.T, c *detcdtest.Cluster) {
		seeds = append(seeds, c.Seed())
	})
	if got := fmt.Sprint(seeds); got != "[7 8 9]" {
		t.Errorf("ran the seeds %s", got)
	}
}

func TestRun_StartsWithTheSeedsLeader(t *testing.T) {
	var leaders sync.Map
	for range 3 {
		detcdtest.Run(t, detcdtest.Config{Seeds: 4}, func(t *testing.T, c *detcdtest.Cluster) {
			first, _ := leaders.LoadOrStore(c.Seed(), c.Leader().String())
			if first != c.Leader().String() {
				t.Errorf("%s leads, and in an earlier run %s", c.Leader(), first)
			}
		})
	}
}
