package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

var sweep = flag.Bool("sweep", false, "run the sweep of settings, which needs an idle machine")

// extreme is a setting that someone runs etcd with.
type extreme struct {
	// settings are flags and variables. The first ones name the row.
	settings string
	members  int // default 3
	// valueBytes, txnOps and streams are what a client then asks for (default: etcd's limits).
	valueBytes, txnOps, streams int
	auth                        bool
	// smallStore limits the load to lone puts, beside 180 KB of other keys.
	smallStore bool
}

// extremes has the lowest and highest values that were found in public configurations, for each
// numeric setting that detcd acts on. The first row covers those that are the default. No other
// value was found for --compact-hash-check-time and the discovery timeouts.
// --self-signed-cert-validity only dates a certificate.
var extremes = []extreme{
	{settings: "--log-level=info"},
	{settings: "--snapshot-count=1"},
	{settings: "--snapshot-count=1", smallStore: true},
	{settings: "--snapshot-count=5", smallStore: true},
	{settings: "--snapshot-count=100"},
	{settings: "--snapshot-count=1000000"},
	{settings: "--snapshot-catchup-entries=10 --snapshot-count=100"},
	{settings: "--snapshot-catchup-entries=10000 --snapshot-count=5"},
	{settings: "--heartbeat-interval=1 --election-timeout=5", members: 1},
	{settings: "--heartbeat-interval=10 --election-timeout=100"},
	{settings: "--heartbeat-interval=10000 --election-timeout=50000"},
	{settings: "--quota-backend-bytes=56777216"},
	{settings: "--quota-backend-bytes=137438953472"},
	{settings: "--max-request-bytes=1048576", valueBytes: 1_040_000},
	{settings: "--max-request-bytes=157286400", valueBytes: 157_000_000, members: 1},
	{settings: "--max-request-bytes=33554432", valueBytes: 33_000_000},
	{settings: "--max-txn-ops=100000 --max-request-bytes=104857600", txnOps: 100_000},
	{settings: "--max-txn-ops=33554432", txnOps: 30_000},
	{settings: "--max-concurrent-streams=50"},
	{settings: "--max-concurrent-streams=20000", streams: 20_000},
	{settings: "--grpc-keepalive-interval=0 --grpc-keepalive-timeout=0"},
	{settings: "--grpc-keepalive-interval=30s --grpc-keepalive-timeout=5s " +
		"--grpc-keepalive-min-time=30s"},
	{settings: "--auto-compaction-retention=5s"},
	{settings: "--auto-compaction-retention=168"},
	{settings: "--auto-compaction-retention=1 --auto-compaction-mode=revision"},
	{settings: "--auto-compaction-retention=2h --auto-compaction-mode=revision"},
	{settings: "--auth-token-ttl=5 --bcrypt-cost=4", auth: true},
	{settings: "--auth-token-ttl=86400", auth: true},
	{settings: "--corrupt-check-time=5m --watch-progress-notify-interval=1s"},
	{settings: "--corrupt-check-time=12h --max-learners=7 --warning-apply-duration=1s " +
		"--warning-unary-request-duration=1s"},
	{settings: "--distributed-tracing-sampling-rate=1000000 --enable-distributed-tracing " +
		"--distributed-tracing-address=UNUSED"},
	{settings: "GOGC=25"},
	{settings: "GOMEMLIMIT=65MiB GOGC=25"},
	{settings: "GOMEMLIMIT=65MiB"},
	{settings: "GOMAXPROCS=1"},
	{settings: "GOMAXPROCS=64"},
}

// Under no setting does detcd fail a step that etcd passes, or need three times its resources.
func TestSweep_NoSettingDoesMoreHarmThanInEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	if !*sweep {
		t.Skip("run by make sweep")
	}
	ownFiles(t)
	etcdBinary := processtest.StockEtcd.Binary(t, "etcd")
	for _, e := range extremes {
		t.Run(strings.Fields(strings.TrimLeft(e.settings, "-"))[0], func(t *testing.T) {
			var etcd, detcd sweepResult
			t.Run("etcd", func(t *testing.T) { etcd = e.run(t, etcdBinary) })
			t.Run("detcd", func(t *testing.T) { detcd = e.run(t, serverBinary) })
			for step, err := range detcd.failed {
				if etcd.failed[step] == nil {
					t.Errorf("only detcd fails at %q: %v", step, err)
				}
			}
			for resource, theirs := range etcd.used {
				if ours := detcd.used[resource]; ours > 3*theirs {
					t.Errorf("%s: detcd %d, etcd %d", resource, ours, theirs)
				}
			}
		})
	}
}

// sweepResult is what the mixed load did to a cluster.
type sweepResult struct {
	failed map[string]error // by step
	used   map[string]int64 // by resource
}

func (e extreme) run(t *testing.T, binary string) sweepResult {
	words := strings.Fields(strings.ReplaceAll(e.settings, "UNUSED", freeAddress(t)))
	isFlag := func(word string) bool { return word[0] == '-' }
	variables := slices.DeleteFunc(slices.Clone(words), isFlag)
	flags := slices.DeleteFunc(words, func(word string) bool { return !isFlag(word) })
	c := newCluster(t, cmp.Or(e.members, 3), flags...)
	for _, m := range c.members {
		m.process.MayPanic = binary != serverBinary
		m.command = func(_ string, args ...string) *exec.Cmd {
			cmd := exec.Command(binary, args...)
			cmd.Env = append(processtest.Environ(), variables...)
			return cmd
		}
		m.start()
	}
	c.awaitServing()
	leader := c.leader()
	o := sweepResult{failed: runMixedLoad(t, c, e), used: usedBy(t, leader)}
	t.Logf("used %v, failed %v", o.used, o.failed)
	return o
}

// usedBy returns the resources that a member's process has used.
func usedBy(t *testing.T, m *member) map[string]int64 {
	pid := m.process.Process().Pid
	io, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		t.Fatal(err)
	}
	var written int64
	_, count, _ := strings.Cut(string(io), "write_bytes:")
	if _, err := fmt.Sscan(count, &written); err != nil {
		t.Fatal(err)
	}
	return map[string]int64{"MB written": written / 1e6, "MB of memory": peakOf(pid) / 1e6,
		"ms of CPU": int64(1000 * metric(t, m, "process_cpu_seconds_total"))}
}
