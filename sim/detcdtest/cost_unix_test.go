//go:build unix

package detcdtest_test

import (
	"flag"
	"syscall"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/detcdtest"
)

var measure = flag.Bool("cost", false, "measure CPU time, for docs/detcdtest.md")

func cpuTime() time.Duration {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// TestCost is the benchmark. It cannot be a Benchmark function, as a bubble needs a *testing.T.
func TestCost(t *testing.T) {
	if !*measure {
		t.Skip("needs -cost")
	}
	const seeds = 100
	var start, idle, busy time.Duration
	last := cpuTime()
	lap := func(mean *time.Duration) {
		now := cpuTime()
		*mean += (now - last) / seeds
		last = now
	}
	detcdtest.Run(t, detcdtest.Config{Seeds: seeds}, func(t *testing.T, c *detcdtest.Cluster) {
		client := c.Host("app").Client()
		must(client.Put(t.Context(), "k", "v"))
		lap(&start) // includes the previous seed's shutdown
		time.Sleep(time.Minute)
		lap(&idle)
		events, tick := client.Watch(t.Context(), "k"), time.Tick(100*time.Millisecond)
		for range 600 {
			<-tick
			must(client.Put(t.Context(), "k", "v"))
			<-events
		}
		lap(&busy)
	})
	t.Logf("start, one put and stop %v; an idle minute %v; a minute of 600 watched puts %v",
		start, idle, busy)
}
