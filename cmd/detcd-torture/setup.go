package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/detcd/detcd/cmd/detcd-torture/load"
	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

const (
	mib                    = 1 << 20
	smallStore, largeStore = 20 * mib, 350 * mib
)

// setup is the configuration that a seed selects. Each seed omits some features, so that one bug
// does not hide all others.
type setup struct {
	members                       int
	tls, auth, tracing            bool
	repairFromPeers               bool
	backups                       bool  // continuous backup; chosen by runSeed
	memoryLimit, quota, retainLog int64 // in bytes; 0 if unset
	bulkBytes                     int64 // initial size of the store
	misbehavior                   load.Misbehavior
	protocols                     []protocol.Kind
	serializable                  bool // some reads are serializable
}

func randomSetup(r *rand.Rand) setup {
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	s := setup{
		members: []int{1, 3, 3, 5}[r.IntN(4)], bulkBytes: smallStore,
		tls: oneIn(3), auth: oneIn(3), tracing: oneIn(4), repairFromPeers: oneIn(2),
		misbehavior: load.Misbehavior{Cancel: !oneIn(3), Stall: !oneIn(4), HangUp: !oneIn(4)},
	}
	switch r.IntN(5) {
	case 0, 1:
		// The minimum that docs/sizing.md recommends, usually with a store larger than that.
		s.memoryLimit = 256 * mib
		if !oneIn(4) {
			s.bulkBytes = largeStore
		}
	case 2:
		s.quota = 160 * mib // reached in a storm without compactions
	}
	if oneIn(3) {
		s.retainLog = 200 * mib
	}
	s.serializable = !oneIn(3)
	s.protocols = []protocol.Kind{protocol.Etcd, protocol.Plain, protocol.Odd}
	if !oneIn(3) {
		s.protocols = append(s.protocols, protocol.Gzip)
	}
	if !oneIn(3) {
		s.protocols = append(s.protocols, protocol.JSON, protocol.WebSocket)
	}
	return s
}

// flags returns the flags that etcd and detcd share, and those of detcd alone. No internal limit is
// set below its production value.
func (s setup) flags(collector string) (common, detcdOnly []string) {
	common = []string{"--watch-progress-notify-interval", "2s"}
	if s.quota > 0 {
		common = append(common, "--quota-backend-bytes", fmt.Sprint(s.quota))
	}
	if s.tracing {
		common = append(common, "--enable-distributed-tracing",
			"--distributed-tracing-address", collector,
			"--distributed-tracing-sampling-rate", "10000")
	}
	if s.memoryLimit > 0 {
		detcdOnly = append(detcdOnly, "--memory-limit", fmt.Sprint(s.memoryLimit))
	}
	if s.retainLog > 0 {
		detcdOnly = append(detcdOnly, "--retain-log", fmt.Sprint(s.retainLog/mib, "MiB"))
	}
	if s.repairFromPeers {
		detcdOnly = append(detcdOnly, "--repair-from-peers")
	}
	return common, detcdOnly
}

func (s setup) String() string {
	parts := []string{fmt.Sprint(s.members, " members"), fmt.Sprint(s.bulkBytes/mib, " MiB stored")}
	if s.members == 1 {
		parts[0] = "1 member"
	}
	for _, part := range []struct {
		enabled bool
		text    string
	}{
		{s.tls, "TLS"}, {s.auth, "users"}, {s.tracing, "tracing"},
		{s.repairFromPeers, "--repair-from-peers"}, {s.backups, "--backup-to"},
		{s.memoryLimit > 0, fmt.Sprint("memory limit ", s.memoryLimit/mib, " MiB")},
		{s.quota > 0, fmt.Sprint("quota ", s.quota/mib, " MiB")},
		{s.retainLog > 0, fmt.Sprint("--retain-log ", s.retainLog/mib, " MiB")},
		{slices.Contains(s.protocols, protocol.Gzip), "gzip"}, {slices.Contains(s.protocols, protocol.JSON), "JSON"},
		{s.serializable, "serializable reads"},
		{s.misbehavior.Cancel, "clients cancel"}, {s.misbehavior.Stall, "clients stop reading"},
		{s.misbehavior.HangUp, "clients disconnect"},
	} {
		if part.enabled {
			parts = append(parts, part.text)
		}
	}
	return strings.Join(parts, ", ")
}

// faultFreePlan is the load for the comparison with etcd: all kinds of clients, all well-behaved.
var faultFreePlan = load.Plan{FaultFree: true, Bulk: true, Steady: true, Bursts: true, Kube: true,
	Leases: true, Locks: true, Admin: true, Compactor: true}

// stormPlan chooses the clients of a storm.
func (s setup) stormPlan(r *rand.Rand) load.Plan {
	usually := func() bool { return r.IntN(4) > 0 }
	return load.Plan{Misbehavior: s.misbehavior, Bulk: usually(), Steady: usually(), Bursts: r.IntN(2) == 0,
		Kube: usually(), Leases: usually(), Locks: usually(), Admin: usually(), Compactor: usually()}
}
