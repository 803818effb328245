package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/detcd/detcd/cmd/detcd-torture/load"
	"github.com/detcd/detcd/cmd/detcd-torture/way"
)

const (
	mib                    = 1 << 20
	smallStore, largeStore = 20 * mib, 350 * mib
)

// setup is what a seed draws once. Each seed leaves some things out, so that one fault does not
// hide all others.
type setup struct {
	members              int
	tls, users, tracing  bool
	repairs              bool  // damaged members replace themselves
	backups              bool  // go to a bucket; runSeed draws that
	memory, quota, keeps int64 // bytes: the limit, the quota, --retain-log; 0: none
	bulk                 int64 // bytes that are stored to begin with
	manners              load.Manners
	ways                 []way.Kind
	stale                bool // some reads are serializable
}

func drawSetup(r *rand.Rand) setup {
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	s := setup{
		members: []int{1, 3, 3, 5}[r.IntN(4)], bulk: smallStore,
		tls: oneIn(3), users: oneIn(3), tracing: oneIn(4), repairs: oneIn(2),
		manners: load.Manners{Cancel: !oneIn(3), Stall: !oneIn(4), HangUp: !oneIn(4)},
	}
	switch r.IntN(5) {
	case 0, 1:
		// The least that docs/sizing.md advises, and mostly a store that does not fit into it.
		if s.memory = 256 * mib; !oneIn(4) {
			s.bulk = largeStore
		}
	case 2:
		s.quota = 160 * mib // reached in a storm without compactions
	}
	if oneIn(3) {
		s.keeps = 200 * mib
	}
	s.stale, s.ways = !oneIn(3), []way.Kind{way.Etcd, way.Plain, way.Odd}
	if !oneIn(3) {
		s.ways = append(s.ways, way.Gzip)
	}
	if !oneIn(3) {
		s.ways = append(s.ways, way.JSON, way.WebSocket)
	}
	return s
}

// flags are those that etcd has, too, and detcd's own. No limit of a member is made smaller than
// it is in production.
func (s setup) flags(collector string) (all, own []string) {
	all = []string{"--watch-progress-notify-interval", "2s"}
	if s.quota > 0 {
		all = append(all, "--quota-backend-bytes", fmt.Sprint(s.quota))
	}
	if s.tracing {
		all = append(all, "--enable-distributed-tracing",
			"--distributed-tracing-address", collector,
			"--distributed-tracing-sampling-rate", "10000")
	}
	if s.memory > 0 {
		own = append(own, "--memory-limit", fmt.Sprint(s.memory))
	}
	if s.keeps > 0 {
		own = append(own, "--retain-log", fmt.Sprint(s.keeps/mib, "MiB"))
	}
	if s.repairs {
		own = append(own, "--repair-from-peers")
	}
	return all, own
}

func (s setup) String() string {
	words := []string{fmt.Sprint(s.members, " members"), fmt.Sprint(s.bulk/mib, " MiB stored")}
	if s.members == 1 {
		words[0] = "1 member"
	}
	for _, part := range []struct {
		there bool
		text  string
	}{
		{s.tls, "TLS"}, {s.users, "users"}, {s.tracing, "tracing"},
		{s.repairs, "--repair-from-peers"}, {s.backups, "--backup-to"},
		{s.memory > 0, fmt.Sprint("memory limit ", s.memory/mib, " MiB")},
		{s.quota > 0, fmt.Sprint("quota ", s.quota/mib, " MiB")},
		{s.keeps > 0, fmt.Sprint("--retain-log ", s.keeps/mib, " MiB")},
		{slices.Contains(s.ways, way.Gzip), "gzip"}, {slices.Contains(s.ways, way.JSON), "JSON"},
		{s.stale, "serializable reads"},
		{s.manners.Cancel, "clients cancel"}, {s.manners.Stall, "clients stop reading"},
		{s.manners.HangUp, "clients hang up"},
	} {
		if part.there {
			words = append(words, part.text)
		}
	}
	return strings.Join(words, ", ")
}

// calmPlan is the load that etcd is compared under: all kinds of clients, and all polite.
var calmPlan = load.Plan{Calm: true, Bulk: true, Steady: true, Bursts: true, Kube: true,
	Leases: true, Locks: true, Admin: true, Compactor: true}

// stormPlan draws the clients of a storm.
func (s setup) stormPlan(r *rand.Rand) load.Plan {
	mostly := func() bool { return r.IntN(4) > 0 }
	return load.Plan{Manners: s.manners, Bulk: mostly(), Steady: mostly(), Bursts: r.IntN(2) == 0,
		Kube: mostly(), Leases: mostly(), Locks: mostly(), Admin: mostly(), Compactor: mostly()}
}
