//go:build !wasm || detcd_replay

package detcdtest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/sim/live"
)

// Cluster is a simulated cluster, from [Run] or [Start].
type Cluster struct {
	t       testing.TB
	live    *live.Cluster
	report  *report
	members []*Member
	listens bool // hosts have loopback ports

	mu      sync.Mutex
	clients []*clientv3.Client
}

func newCluster(t testing.TB, s settings, report *report) *Cluster {
	t.Helper()
	l, err := live.New(live.Config{Seed: s.Seed, Members: s.Members, Observe: report.observer(t),
		Select: report.selectFaults})
	if err != nil {
		t.Fatal("detcdtest:", err)
	}
	c := &Cluster{t: t, live: l, report: report}
	for i := range s.Members {
		c.members = append(c.members, &Member{c, i})
	}
	return c
}

func (c *Cluster) close() {
	c.report.end()
	if replaying {
		c.t.Logf("seed=%d fingerprint=%016x", c.Seed(), c.live.Fingerprint())
	}
	c.mu.Lock()
	clients := c.clients
	c.mu.Unlock()
	for _, client := range clients {
		_ = client.Close() // the program may have closed it
	}
	if err := c.live.Close(); err != nil {
		c.t.Error("detcdtest:", err)
	}
}

// check fails the test on an error. It ignores the end of the test, which a goroutine that injects
// faults in the background may outlive.
func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil && !errors.Is(err, live.ErrClosed) && !errors.Is(err, context.Canceled) {
		c.t.Fatal("detcdtest:", err)
	}
}

func (c *Cluster) inject(fault Fault, target string) {
	c.t.Helper()
	c.check(c.live.Inject(context.Background(), live.Fault(fault), target))
}

// Seed returns the cluster's seed, from which a test can derive its own workload.
func (c *Cluster) Seed() uint64 { return c.report.Seed }

// Logf adds a line to the timeline that a failed test prints.
func (c *Cluster) Logf(format string, args ...any) { c.live.Logf(format, args...) }

// Member returns the member with an index from 0 on.
func (c *Cluster) Member(index int) *Member {
	c.t.Helper()
	if index < 0 || index >= len(c.members) {
		c.t.Fatalf("detcdtest: no member %d: use 0 to %d", index, len(c.members)-1)
	}
	return c.members[index]
}

// Leader returns the leader, and waits for an election if there is none. It fails the test if
// faults prevent one.
func (c *Cluster) Leader() *Member {
	c.t.Helper()
	index, err := c.live.Leader(context.Background())
	c.check(err)
	return c.members[max(index, 0)]
}

// Compact discards the history of all keys. It first writes and deletes the key "~detcdtest", as
// another user of the cluster might, so that even an idle watcher cannot resume after a disconnect.
func (c *Cluster) Compact() {
	c.t.Helper()
	c.inject(Compact, "")
}

// RevokeLeases revokes all leases now, regardless of TTL, and deletes their keys. etcd does that
// only on request, so a correct program may rely on a lease's full TTL, and fail under this fault.
func (c *Cluster) RevokeLeases() {
	c.t.Helper()
	c.inject(RevokeLeases, "")
}

// Heal ends all faults of hosts and members, and waits until all members follow one leader. Clients
// may take longer to reconnect.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.check(c.live.Heal(context.Background()))
}

// InjectFaults injects faults for a duration, and then heals the cluster. The seed decides their
// kinds, targets and times. Without arguments it uses [DefaultFaults]. The hosts that exist when a
// fault begins are its possible targets.
func (c *Cluster) InjectFaults(d time.Duration, kinds ...Fault) {
	c.t.Helper()
	var faults []live.Fault
	for _, kind := range kinds {
		faults = append(faults, live.Fault(kind))
	}
	c.check(c.live.InjectFaults(c.t.Context(), d, faults...))
}

// Fault is a kind of fault for [Cluster.InjectFaults]. Later releases may add kinds, and change the
// faults of a seed.
type Fault string

// The kinds of faults.
const (
	PartitionHost   Fault = "partition-host"   // [Host.Partition]
	Disconnect      Fault = "disconnect"       // [Host.Disconnect]
	DropResponse    Fault = "drop-response"    // [Host.DropResponse]
	ServerErrors    Fault = "server-errors"    // etcd's errors, before or after a call's effect
	PartitionMember Fault = "partition-member" // [Member.Partition]
	KillMember      Fault = "kill-member"      // [Member.Kill]
	PauseMember     Fault = "pause-member"     // [Member.Pause]
	Compact         Fault = "compact"          // [Cluster.Compact]
	Latency         Fault = "latency"          // random packet delays, of up to 1 s
	RestartHost     Fault = "restart-host"     // [Host.Crash], for hosts that use [Host.Go]
	RestartMember   Fault = "restart-member"   // [Member.Restart]
	Outage          Fault = "outage"           // [Member.Kill] for all members
	RevokeLeases    Fault = "revoke-leases"    // [Cluster.RevokeLeases]; not a default
)

// DefaultFaults returns the fault kinds that occur in production and keep etcd's guarantees: all
// but [RevokeLeases].
func DefaultFaults() []Fault {
	var kinds []Fault
	for _, f := range live.DefaultFaults {
		kinds = append(kinds, Fault(f))
	}
	return kinds
}
