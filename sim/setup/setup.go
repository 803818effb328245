// Package setup draws the configuration of a run from its seed: members, clients, limits, and the
// kinds and rates of faults. A plan sets the same fields by name.
package setup

import (
	"cmp"
	"strconv"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// Setup is the configuration that a seed draws before a run.
type Setup struct {
	Seed uint64
	// Kind names a focused run (see Kinds). It is empty for a whole run.
	Kind    string
	Members int
	// GrowTo, if not 0, is how many voters a single initial member grows to, as with kubeadm.
	GrowTo int
	// Salt, if not 0, is the salt for World.KeyByLocation, which derives the world's random draws
	// from location and time.
	Salt uint64
	// Drift is how many microseconds per second each member's clock gains.
	Drift []int64
	// Node is every member's configuration, except for its identity.
	Node core.Config

	Clients int
	Timeout time.Duration // a client's request timeout
	Think   time.Duration // mean time between a response and a client's next request
	MaxOps  int           // total successful requests after which the faults end
	Mix     workload.Mix  // distribution of the clients' requests
	Limits  call.Limits   // of requests, at every member
	// Watchers, Holders (of leases), Lockers and Candidates (of an election) count additional
	// clients.
	Watchers, Holders, Lockers, Candidates int
	// Load is a sustained write load beside these clients.
	Load LoadSetup
	// LongLeases makes leases outlive the leaders that grant them.
	LongLeases bool
	// ClientLoss is the permille of client requests, and of responses, that are lost during the
	// fault phase.
	ClientLoss int

	// FaultPhase is the maximum length of the fault phase.
	FaultPhase time.Duration
	Fair       world.LinkConditions // network conditions without faults
	Faults     Rates
	// FaultSpeedup, if not 0, divides the drawn durations of faults and of downtimes.
	FaultSpeedup int
	// Sparing is the permille of draws that pass over a target whose damage could cost the quorum or
	// fork the log. With 0, as in a plan by default, the cluster's state has no weight.
	Sparing int
	// Asked, if not 0, is how many members the clients use. The others propose nothing until they
	// lead, so they leave no trace in the state.
	Asked int
	// CorruptAlarms raises occasional CORRUPT alarms in a run with a quota.
	CorruptAlarms bool
	// ReadAfterWrite adds clients that read a written key immediately at another member.
	ReadAfterWrite bool
	// Drains lets calls finish before a graceful stop. Otherwise the drain has no time.
	Drains bool
	// WatchersRetry makes the watchers identify as clientv3.
	WatchersRetry bool
	// Publishing makes members publish their client URLs.
	Publishing bool
	// Users adds users and roles, and enables authentication at times. TokenTTL is a token's
	// lifetime. SignedTokens signs tokens with a shared key.
	Users        bool
	TokenTTL     time.Duration
	SignedTokens bool
	// LateStarts, OlderBuilds and EarlyFaults allow the seed to start members late, run older
	// builds, and wipe an initial member in the first seconds.
	LateStarts, OlderBuilds, EarlyFaults bool
	// OldData is set if detcd 0.1.0 has bootstrapped the cluster. The part "old data" draws it.
	OldData bool
	// DialByAddress makes members dial each other by address. Otherwise messages are routed by
	// member id.
	DialByAddress bool
	// MembershipChangeInterval is the mean time between membership changes, or 0 for none.
	MembershipChangeInterval time.Duration
	// MinDiskLatency and MaxDiskLatency bound the latency of a WAL write.
	MinDiskLatency, MaxDiskLatency time.Duration
	// TightDisks leaves no free space to retain WAL for other members.
	TightDisks bool
	// Joined is the permille of events after which a member's turn stays open briefly for more
	// events. With 0, each event is one turn.
	Joined int
	// NoticedEnds makes members notice when a peer's process exits.
	NoticedEnds bool
	// Lag configures the lag scenario.
	Lag LagSetup
	// Backups enables continuous backup to a bucket.
	Backups bool
	// Migration ends the run with a migration to a shadow.
	Migration bool
	// Floods lets a client overload the members after the faults end.
	Floods bool
	// HTTP2Calls configures calls over HTTP/2.
	HTTP2Calls HTTP2Setup
	// Rough configures interleaved calls and misbehaving clients.
	Rough RoughSetup
	// Watches holds the limits of watch streams.
	Watches WatchBounds
	// Thresholds has NAME=VALUE for each mark.Threshold that the run lowers, separated by spaces.
	Thresholds string
	// Scaled describes the drawn limits, for the story.
	Scaled []string
}

// MaxDrift is the maximum clock drift, in microseconds per second.
const MaxDrift = 30_000

// Draw draws a setup. Each kind of fault is off in some seeds, as one fault can mask another.
func Draw(seed uint64, faults []Rate) Setup { return draw(seed, "", faults, unusualSize(seed, "")) }

// unusualSize returns an even or large number of members for a few seeds, and otherwise 0. Nine
// members cost four times as much as the usual sizes.
func unusualSize(seed uint64, kind string) int {
	rng := prng.New(seed, "cluster size 136")
	size := []int{0, 2, 4, 7, 9}[rng.Weighted([]int{925, 25, 25, 15, 10})]
	if size < minMembers(kind) {
		return 0
	}
	return size
}

// draw is Draw for any kind. A focused run gets none of the features that take a long time.
// members, if not 0, replaces the drawn number.
func draw(seed uint64, kind string, faults []Rate, members int) Setup {
	s := prng.New(seed, "setup")
	c := Setup{Seed: seed, Kind: kind, Faults: make(Rates), LateStarts: true, OlderBuilds: true,
		EarlyFaults: true}
	c.Members = []int{1, 3, 5}[s.Weighted([]int{4, 12, 4})]
	for range c.Members {
		c.Drift = append(c.Drift, s.Between(-MaxDrift, MaxDrift))
	}
	c.resize(members)
	c.Node = pickNode(s)
	if rng := prng.New(seed, "catch up"); rng.Permille(300) {
		c.Node.CatchUpBytes = rng.Between(1, 4<<10) // so small that one turn may exceed it
	}
	if rng := prng.New(seed, "busy"); rng.Permille(200) {
		c.Joined = 100 + rng.Intn(700)
	}
	c.pickSparing()
	c.pickRetention()
	c.pickScrub()
	c.pickHashChecks()
	c.pickLag()
	c.pickExitDetection()
	c.pickMemberLimits()
	c.pickThresholds()
	c.pickFirstSequence()
	c.pickValueFiles()
	c.pickValueCache()
	c.pickHistoryMemory()
	c.pickHTTP2()
	c.Clients = 2 + s.Intn(5)
	c.Timeout = s.Duration(500*time.Millisecond, 8*time.Second)
	c.ClientLoss = s.Intn(30)
	c.MaxOps = 250 + s.Intn(500)
	c.Mix = workload.PickMix(s)
	c.pickRequestLimits()
	c.pickAutoCompaction()
	c.pickMemory()
	c.pickInterleaving()
	c.Watchers = s.Weighted([]int{2, 3, 2, 1})
	c.Holders = s.Weighted([]int{3, 3, 2})
	c.Lockers = []int{0, 2, 3, 4}[s.Weighted([]int{5, 2, 2, 1})]
	c.Candidates = []int{0, 2, 3}[s.Weighted([]int{5, 2, 1})]
	c.FaultPhase = s.Duration(40*time.Second, 120*time.Second)
	rotationInterval := c.pickLeaderRotation()
	// Spread the requests over the fault phase.
	c.Think = max(10*time.Millisecond, c.FaultPhase*time.Duration(c.Clients)/time.Duration(c.MaxOps)-c.Node.TickInterval)
	c.Fair = world.LinkConditions{MinDelay: 100 * time.Microsecond, MaxDelay: s.Duration(300*time.Microsecond, 20*time.Millisecond),
		Tail: 5, DelayTail: 100 * time.Millisecond, BulkBytesPerSecond: 10 << 20}
	if s.Permille(500) {
		c.Fair.Loss, c.Fair.Repeat, c.Fair.Reorder = s.Intn(20), s.Intn(20), s.Intn(100)
	}
	c.MinDiskLatency = s.Duration(20*time.Microsecond, time.Millisecond)
	c.MaxDiskLatency = c.MinDiskLatency + s.Duration(0, 8*time.Millisecond)
	if s.Permille(150) {
		// A spinning disk. A latency near the election timeout would let no election finish.
		c.MaxDiskLatency += s.Duration(0, c.Node.TickInterval*time.Duration(c.Node.ElectionTicks)/8)
		// A lagging follower writes a snapshot in hundreds of small chunks. On an even slower disk,
		// that alone would reach its deadline.
		c.Lag.Slowness = 100
		c.resetPipelineLimits()
	}
	c.pickRates(faults, true)
	c.pickBackups()
	c.pickMigration()
	if rotationInterval > 0 {
		delete(c.Faults, "restart") // see pickHTTP2
		c.Faults["depose"] = rotationInterval
		c.MaxOps *= 2 // nearly all requests succeed, and the run must outlast its leases
		c.pickSwarm(faults)
		return c
	}
	c.pickEarlyRates(faults, s)
	c.pickRates(faults, false)
	c.pickWipes()
	c.pickPublishing()
	c.pickCorruptionAlarms()
	c.pickReadAfterWrite()
	c.Drains = prng.New(c.Seed, "drains").Permille(600)
	c.WatchersRetry = prng.New(c.Seed, "watchers retry").Permille(500)
	c.pickMembershipChanges()
	c.pickUsers()
	c.pickDialing()
	c.pickSwarm(faults)
	c.pickRetainLog()
	c.pickFlood()
	c.pickGrowth()
	c.pickLoad(faults)
	return c
}

// resize replaces the drawn number of members, unless members is 0. It shifts no other draw.
func (se *Setup) resize(members int) {
	se.Members = cmp.Or(members, se.Members)
	for rng := prng.New(se.Seed, "more drift"); len(se.Drift) < se.Members; {
		se.Drift = append(se.Drift, rng.Between(-MaxDrift, MaxDrift))
	}
	se.Drift = se.Drift[:se.Members]
}

// pickRetention draws how much WAL is retained for lagging members. In over half of the runs the
// disks have no free space for it, so a lagging member needs a snapshot.
func (se *Setup) pickRetention() {
	s := prng.New(se.Seed, "retention")
	se.Node.RetainBytes = s.Between(1, 64<<10)
	se.TightDisks = s.Permille(600)
	if se.TightDisks {
		se.Node.SegmentBytes, se.Node.SnapshotEntries = s.Between(4<<10, 6<<10), uint64(s.Between(8, 40))
	}
}

// pickScrub makes the scrubber run frequently in some runs. The others end before its first pass,
// an hour after the start.
func (se *Setup) pickScrub() {
	if s := prng.New(se.Seed, "scrub"); s.Permille(500) {
		se.Node.ScrubInterval = s.Duration(100*time.Millisecond, 5*time.Second)
	}
}

// pickLeaderRotation makes some runs long, with regular leader changes as the only fault. Each
// leader has time to maintain the leases that outlive it. It returns the mean interval, or 0 for
// other runs.
func (se *Setup) pickLeaderRotation() time.Duration {
	s := prng.New(se.Seed, "succession")
	if !s.Permille(120) || se.Members == 1 || se.Kind != "" {
		return 0
	}
	se.FaultPhase, se.LongLeases, se.Holders = s.Duration(140*time.Second, 220*time.Second), true, 2+s.Intn(3)
	return s.Duration(12*time.Second, 20*time.Second)
}

// pickNode draws limits far below production's, so that a short run has WAL rotation, snapshots,
// members too far behind for the log, and full queues.
func pickNode(s *prng.Source) core.Config {
	return core.Config{
		TickInterval:    s.Duration(50*time.Millisecond, 100*time.Millisecond),
		ElectionTicks:   5 + s.Intn(8),
		DisablePreVote:  s.Permille(150),
		SegmentBytes:    s.Between(8<<10, 128<<10),
		SnapshotBytes:   s.Between(16<<10, 256<<10),
		SnapshotEntries: []uint64{0, 20, 100, 300}[s.Weighted([]int{2, 2, 4, 2})],
		CatchUpEntries:  []uint64{10, 50, 5000}[s.Weighted([]int{4, 4, 2})],
		ChunkBytes:      int(s.Between(1<<10, 16<<10)),
		RequestTimeout:  s.Duration(2*time.Second, 7*time.Second),

		LeaseCheckpointInterval: s.Duration(time.Second, 5*time.Second),
	}
}

// ClusterToken is --initial-cluster-token.
const ClusterToken = "detcd-simulation"

// Bootstrap returns the initial members and the cluster id.
func (se *Setup) Bootstrap() (peers []core.Peer, cluster uint64) {
	var ids []port.MemberID
	for i := range se.Members {
		name := "m" + strconv.Itoa(i)
		urls := []string{"http://" + name + ".simulated:2380"}
		id := core.MemberIDFor(urls, ClusterToken)
		ids = append(ids, id)
		peers = append(peers, core.Peer{ID: id, Name: name, PeerURLs: urls})
	}
	return peers, core.ClusterIDFor(ids)
}

// ElectionTimeout returns the minimum time without a leader before a member campaigns.
func (se *Setup) ElectionTimeout() time.Duration { return se.Ticks(se.Node.ElectionTicks) }

// RequestTimeout returns the members' request timeout, with the default applied.
func (se *Setup) RequestTimeout() time.Duration {
	return cmp.Or(se.Node.RequestTimeout, 5*time.Second+2*se.ElectionTimeout())
}

// Ticks returns the duration of n ticks.
func (se *Setup) Ticks(n int) time.Duration { return time.Duration(n) * se.Node.TickInterval }

// FaultTime scales the duration of a fault to the length of the run.
func (se *Setup) FaultTime(d time.Duration) time.Duration {
	return d / time.Duration(max(1, se.FaultSpeedup))
}
