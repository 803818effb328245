// Package setup is all that a seed decides before anything happens: how many members and clients,
// which bounds, which faults and how often. A plan sets the same fields by their names.
package setup

import (
	"cmp"
	"strconv"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// Setup is all that a seed picks before anything happens.
type Setup struct {
	Seed    uint64
	Members int
	// GrowTo, if not 0, is how many voters a single initial member grows to, as with kubeadm.
	GrowTo int
	// Chance, if not 0, has what happens by chance within the world follow from place and time, and
	// from this number (World.ByPlace).
	Chance uint64
	// Drift is how many microseconds a second each member's clock gains.
	Drift []int64
	// Node is every member's configuration, except for who it is.
	Node node.Config

	Clients  int
	Patience time.Duration // how long a client waits for an answer
	Think    time.Duration // mean time between an answer and the next request of a client
	OpsMost  int           // successful requests of all clients together, after which the faults end
	Mix      workload.Mix
	Limits   call.Limits // of requests, at every member
	// Watchers, Holders (of leases), Lockers and Candidates (of an election) are further clients.
	Watchers, Holders, Lockers, Candidates int
	// Load is a sustained write load beside these clients.
	Load LoadSetup
	// LongLeases: leases outlive the leaders that grant them.
	LongLeases bool
	// ClientLoss is how many requests of 1,000, and how many answers, are lost between clients and members while there is trouble.
	ClientLoss int

	// Trouble is the time in which things break; all is mended after it.
	Trouble time.Duration
	Fair    world.Weather
	Faults  Rates
	// FaultSpeedup, if not 0, divides the drawn durations of faults and of downtimes.
	FaultSpeedup int
	// Asked is how many members clients go to. The others propose nothing until they lead, so there is nothing by which anybody could remember
	// them. Zero: clients go to all members.
	Asked int
	// Doubts: where space is scarce, the store is taken for corrupt at times.
	Doubts bool
	// Echoes: what is written is read at once at another member.
	Echoes bool
	// Publishing: members publish where clients find them.
	Publishing bool
	// Users: there are users and roles, and authentication is on at times. TokenTTL is how long a token lasts, and SignedTokens has them signed by a key that others have, too.
	Users        bool
	TokenTTL     time.Duration
	SignedTokens bool
	// LateStarts has some members start late, OlderBuilds some have an older build, and Infancy a founding member lose its disks in the first seconds, where the seed says so.
	LateStarts, OlderBuilds, Infancy bool
	// Ways: members reach each other by addresses. Else messages find a member by its id.
	Ways bool
	// Turnover is the mean time between changes of the members; zero: they stay.
	Turnover time.Duration
	// DiskLeast and DiskMost bound the time that a write of the log waits for the disk.
	DiskLeast, DiskMost time.Duration
	// TightDisks have no room for more of the log than a member needs itself.
	TightDisks bool
	// Joined is how often, in a thousand events, a member's turn stays open for a moment, so that what comes then belongs to it, too. 0: each event
	// is a turn of its own.
	Joined int
	// NoticedEnds: members notice when another one's process ends.
	NoticedEnds bool
	// Lag is a follower that misses something when all trouble is over.
	Lag LagSetup
	// Backups: the members ship their log to a bucket.
	Backups bool
	// Moves: the run ends with a move from one cluster to its shadow.
	Moves bool
	// Floods: a client asks for more than the members can do, when all trouble is over.
	Floods bool
	// Posts is how clients' calls go as bytes.
	Posts PostSetup
	// Rough is how calls are carried, and how rough their clients are.
	Rough RoughSetup
	// Watches bounds the streams of watches.
	Watches WatchBounds
	// Scaled tells the bounds that pickMemberLimits has drawn, for the story.
	Scaled []string
}

// DriftMost is the most that a clock gains or loses, in microseconds a second.
const DriftMost = 30_000

// Draw draws a set-up. Every rate is off in some seeds: a fault can hide what another would show.
func Draw(seed uint64, faults []Rate) Setup {
	s := prng.New(seed, "setup")
	c := Setup{Seed: seed, Faults: make(Rates), LateStarts: true, OlderBuilds: true, Infancy: true}
	c.Members = []int{1, 3, 5}[s.Weighted([]int{4, 12, 4})]
	for range c.Members {
		c.Drift = append(c.Drift, s.Between(-DriftMost, DriftMost))
	}
	c.Node = pickNode(s)
	if rng := prng.New(seed, "catch up"); rng.Permille(300) {
		c.Node.CatchUpBytes = rng.Between(1, 4<<10) // so little that one turn may bring more
	}
	if rng := prng.New(seed, "busy"); rng.Permille(200) {
		c.Joined = 100 + rng.Intn(700)
	}
	c.pickRetention()
	c.pickScrub()
	c.pickHashChecks()
	c.pickLag()
	c.pickExitDetection()
	c.pickMemberLimits()
	c.pickFirstSequence()
	c.pickValueFiles()
	c.pickHistoryMemory()
	c.pickHTTP2()
	c.Clients = 2 + s.Intn(5)
	c.Patience = s.Duration(500*time.Millisecond, 8*time.Second)
	c.ClientLoss = s.Intn(30)
	c.OpsMost = 250 + s.Intn(500)
	c.Mix = workload.PickMix(s)
	c.pickRequestLimits()
	c.pickAutoCompaction()
	c.pickMemory()
	c.pickInterleaving()
	c.Watchers = s.Weighted([]int{2, 3, 2, 1})
	c.Holders = s.Weighted([]int{3, 3, 2})
	c.Lockers = []int{0, 2, 3, 4}[s.Weighted([]int{5, 2, 2, 1})]
	c.Candidates = []int{0, 2, 3}[s.Weighted([]int{5, 2, 1})]
	c.Trouble = s.Duration(40*time.Second, 120*time.Second)
	rotationInterval := c.pickLeaderRotation()
	// So that requests come as long as there is trouble.
	c.Think = max(10*time.Millisecond, c.Trouble*time.Duration(c.Clients)/time.Duration(c.OpsMost)-c.Node.TickInterval)
	c.Fair = world.Weather{DelayLeast: 100 * time.Microsecond, DelayMost: s.Duration(300*time.Microsecond, 20*time.Millisecond),
		Tail: 5, DelayTail: 100 * time.Millisecond, BulkBytesPerSecond: 10 << 20}
	if s.Permille(500) {
		c.Fair.Loss, c.Fair.Repeat, c.Fair.Reorder = s.Intn(20), s.Intn(20), s.Intn(100)
	}
	c.DiskLeast = s.Duration(20*time.Microsecond, time.Millisecond)
	c.DiskMost = c.DiskLeast + s.Duration(0, 8*time.Millisecond)
	if s.Permille(150) {
		// A disk that turns. One that takes about as long as an election would let none end.
		c.DiskMost += s.Duration(0, c.Node.TickInterval*time.Duration(c.Node.ElectionTicks)/8)
		// A follower that lags writes a snapshot in hundreds of small chunks: on a disk that is slower yet, that alone takes as long as it may.
		c.Lag.Slowness = 100
		c.resetPipelineLimits()
	}
	c.pickRates(faults, true)
	c.pickBackups()
	c.pickMigration()
	if rotationInterval > 0 {
		delete(c.Faults, "restart") // see pickHTTP2
		c.Faults["depose"] = rotationInterval
		c.OpsMost *= 2 // nearly all requests succeed, and the run must outlast its leases
		c.pickSwarm(faults)
		return c
	}
	c.pickEarlyRates(faults, s)
	c.pickRates(faults, false)
	c.pickWipes()
	c.pickPublishing()
	c.pickCorruptionAlarms()
	c.pickReadAfterWrite()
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

// pickRetention draws how much of the log is kept for members that lag. In every other run the disks have no room to spare for that, so
// that a member that missed something needs a snapshot.
func (c *Setup) pickRetention() {
	s := prng.New(c.Seed, "retention")
	c.Node.RetainBytes = s.Between(1, 64<<10)
	if c.TightDisks = s.Permille(600); c.TightDisks {
		c.Node.SegmentBytes, c.Node.SnapshotEntries = s.Between(4<<10, 6<<10), uint64(s.Between(8, 40))
	}
}

// pickScrub has the members read their disks all the time, in some runs. In the others none comes to it, as that begins an hour after the start.
func (c *Setup) pickScrub() {
	if s := prng.New(c.Seed, "scrub"); s.Permille(500) {
		c.Node.ScrubInterval = s.Duration(100*time.Millisecond, 5*time.Second)
	}
}

// pickLeaderRotation makes some runs long and calm, with one kind of trouble only: leaders succeed each other at even intervals. Each has the time to
// do what it owes to leases that outlive it. The mean interval is returned; 0: this is not such a run.
func (c *Setup) pickLeaderRotation() time.Duration {
	s := prng.New(c.Seed, "succession")
	if !s.Permille(120) || c.Members == 1 {
		return 0
	}
	c.Trouble, c.LongLeases, c.Holders = s.Duration(140*time.Second, 220*time.Second), true, 2+s.Intn(3)
	return s.Duration(12*time.Second, 20*time.Second)
}

// pickNode draws bounds far below those of production, so that a short run reaches them: rotation of the log, snapshots, members too
// far behind for the log, full queues.
func pickNode(s *prng.Source) node.Config {
	return node.Config{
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

// Bootstrap lists the members that a run begins with.
func (c *Setup) Bootstrap() (peers []node.Peer, cluster uint64) {
	var ids []port.MemberID
	for i := range c.Members {
		name := "m" + strconv.Itoa(i)
		urls := []string{"http://" + name + ".simulated:2380"}
		id := node.MemberIDFor(urls, ClusterToken)
		ids = append(ids, id)
		peers = append(peers, node.Peer{ID: id, Name: name, PeerURLs: urls})
	}
	return peers, node.ClusterIDFor(ids)
}

// ElectionTimeout is the least time for which a member hears no leader before it stands.
func (c *Setup) ElectionTimeout() time.Duration { return c.Ticks(c.Node.ElectionTicks) }

// RequestTimeout is how long a member lets a request wait, also where that is left to its default.
func (c *Setup) RequestTimeout() time.Duration {
	return cmp.Or(c.Node.RequestTimeout, 5*time.Second+2*c.ElectionTimeout())
}

// Ticks is the time of so many ticks.
func (c *Setup) Ticks(n int) time.Duration { return time.Duration(n) * c.Node.TickInterval }

// FaultTime scales the duration of a fault to the length of the run.
func (c *Setup) FaultTime(d time.Duration) time.Duration {
	return d / time.Duration(max(1, c.FaultSpeedup))
}
