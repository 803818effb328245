package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/format"
)

// Replica is a simulated member across all its restarts.
type Replica struct {
	locals
	Cluster *Cluster
	Peer    core.Peer
	Name    string
	Host    *world.Host
	// Flags are used for the next start.
	Flags boot.Flags
	// Process is the running member, or nil.
	Process *Process
	// Starts counts the member's processes.
	Starts int
	// StartPlanned is set if a start is already arranged, so StartSoon does nothing.
	StartPlanned bool
	// Stopping is set after a request to stop. Absent keeps the member down.
	Stopping, Absent bool
	// Moves counts its reboots, and the replacements of its disks by copies.
	Moves uint64
	// Reads is the newest format version that its build reads, or 0 for all.
	Reads format.Version

	// Joins are the peers that it is given at each start. It is nil for an initial member.
	Joins []core.Peer
	// Learner and Removed follow the newest applied membership. Gone is set once the member has
	// left permanently.
	Learner, Removed, Gone bool
	// Pending marks a voter that does not count yet. Admitted is set once the state records its
	// disk.
	Pending, Admitted bool

	Losses
	// RefusalsAtStart is the value of Refusals at the last start.
	RefusalsAtStart uint64

	wallClock             wallClock
	pendingStart          *startAttempt   // a start that is waiting for peers, or nil
	listedURLs            []string        // its last peer URLs in the member list
	advisedInitialCluster string          // the --initial-cluster that a refusal has advised
	crashRNG              *prng.Source    // draws crash points before the member is opened
	isolations            []effect.Handle // see Isolate
	repairURLs            []string        // the URLs of its replacement requests
	startRNG              *prng.Source    // draws when and how it starts
	idRNG                 *prng.Source    // draws core.Config.RunID
}

// Losses records the data that a member may lack or have wrong. Faults set it, and checks read it.
type Losses struct {
	// Began is set once the member has applied an entry after the bootstrap, on its current disks.
	Began bool
	// Reverted restores the wiped disks. It is nil if there are none, or if the member has since
	// started over, which makes them obsolete.
	Reverted func()
	// The member lacks committed entries until it applies index LacksUpTo, and entries that it has
	// acknowledged until Behind. 0 means none.
	LacksUpTo, Behind uint64
	// MayBeDamaged is set if it has started despite damage, which may remain on its disks.
	MayBeDamaged bool
	// FatallyDamaged is set if the disks are so damaged that no start can succeed.
	FatallyDamaged bool
	// ValuesDamaged is set if its value files were ever damaged.
	ValuesDamaged bool
	// FoundDamage is set if a member has detected damage on these disks.
	FoundDamage bool
	// Installed is the index of the last snapshot that it installed. It has no earlier log.
	Installed  uint64
	maxApplied uint64 // the highest index applied by any of its processes
	// Closed keeps clients out. WrongFrom is the first index at which its state may be wrong, or 0.
	Closed    bool
	WrongFrom uint64
}

// Unready reports whether the disks may lack acknowledged data, or have no data yet.
func (l *Losses) Unready() bool { return l.Reverted != nil || !l.Began || l.Behind > 0 }

// DiskNames are the disks that held a member's WAL and snapshots when it last ran.
var DiskNames = []string{"wal", "snap"}

// Lanes names the lane fields of node.Ports. A process creates its lanes in this order.
var Lanes = func() (names []string) {
	for field := range reflect.TypeFor[node.Ports]().Fields() {
		if field.Type == reflect.TypeFor[port.Lane]() {
			names = append(names, field.Name)
		}
	}
	return names
}()

// WALLane is the index of the lane that writes the WAL.
var WALLane = slices.Index(Lanes, "WALLane")

// String returns the replica's name.
func (s *Replica) String() string { return s.Name }

// Config returns the member's configuration, without the per-process fields.
func (s *Replica) Config() core.Config {
	c := s.Cluster.Setup.Node
	c.ID = s.Peer.ID
	c.KnownFormat = s.Reads
	if s.Joins != nil {
		c.Bootstrap = nil
		c.Joins = s.Joins
	}
	return c
}

// ClientURLs returns the client URLs of one incarnation. Each has its own, as if the member had
// moved.
func (s *Replica) ClientURLs(incarnation int) []string {
	return []string{fmt.Sprintf("http://%s.%d:2379", s.Name, incarnation)}
}

// CacheCycle is the period within which a member's value cache is emptied once.
const CacheCycle = 7 * time.Second

func (p *Process) ports() node.Ports {
	s, c := p.Replica, p.Replica.Cluster
	minLatency, maxLatency := c.Setup.MinDiskLatency, c.Setup.MaxDiskLatency
	ports := node.Ports{
		Clock:         s.Host.Clock(),
		Network:       &network{s.Host.Network(), p},
		WALDisk:       s.Host.Disk("wal"),
		SnapshotDisk:  s.Host.Disk("snap"),
		WALLane:       s.Host.Lane(minLatency, maxLatency),
		SnapshotLane:  s.Host.Lane(minLatency, 4*maxLatency),
		WatermarkLane: s.Host.Lane(minLatency, maxLatency),
		HistoryLane:   s.Host.Lane(minLatency, maxLatency),
		ScrubLane:     s.Host.LaneApart("scrub", minLatency, maxLatency),
		ValueLane:     s.Host.LaneApart("values", minLatency, maxLatency),
		Logger:        s.Logger(),
		Observer:      observer{p},
		WallClock:     &s.wallClock,
		// Other users of the memory make the cache yield, in part and then entirely.
		CacheBudget: func() int64 {
			second := s.Host.Clock().Now().Sub(0) % CacheCycle / time.Second
			return c.Setup.Node.Limits.CacheBytes * [...]int64{4, 4, 4, 4, 4, 1, 0}[second] / 4
		},
	}
	if s.Host.Lanes() != len(Lanes) {
		panic(fmt.Sprintf("sim: node.Ports has the lanes %v, but %d were created", Lanes, s.Host.Lanes()))
	}
	if b := c.Bucket; b != nil {
		ports.Backup = &backup.Config{Bucket: b,
			LogLane: b.Lane(s.Host, "shipping"), FullBackupLane: b.Lane(s.Host, "bases"),
			ListLane: b.Lane(s.Host, "listings"), Host: s.Name,
			Place:      max(1, uint64(s.Peer.ID)+s.Moves<<40),
			NewHistory: func() string { return fmt.Sprintf("%016x", s.idRNG.Uint64()) }}
	}
	if incarnation := s.Starts; c.Setup.Publishing {
		ports.Joined = func() {
			p.Published = incarnation
			p.JoinedIn = p.Member.Status().Format
		}
		ports.TokenKey = func() string { return fmt.Sprint(s.crashRNG.Uint64()) }
	}
	notify2(c.On.Wiring, p, &ports)
	return ports
}

// StartSoon schedules a start.
func (s *Replica) StartSoon() {
	c := s.Cluster
	if s.StartPlanned || c.Manual {
		return
	}
	s.StartPlanned = true
	wait := s.startRNG.Duration(50*time.Millisecond, 2*time.Second)
	if s.startRNG.Permille(300) {
		wait = s.startRNG.Duration(time.Second, 20*time.Second)
	}
	wait = c.Setup.FaultTime(wait)
	if c.Healed {
		wait = s.startRNG.Duration(0, 500*time.Millisecond)
	}
	c.After(wait, func() { s.Start(!c.Healed) })
}

// StartAfter keeps a stopped member down for d, and then starts it.
func (s *Replica) StartAfter(d time.Duration) {
	s.StartPlanned = true
	s.Cluster.Effects.HoldDown(s.Host, func() { s.Start(false) }).For(d)
}

// Restart crashes the member, and schedules its next start.
func (s *Replica) Restart(powerLoss bool) {
	s.Crash(powerLoss)
	s.StartSoon()
}

// Retire stops the member permanently.
func (s *Replica) Retire() {
	s.Gone = true
	s.Absent = true
	s.Crash(false)
}

// Stagger draws a delay of up to limit, so that members do not start simultaneously.
func (s *Replica) Stagger(limit time.Duration) time.Duration {
	return s.startRNG.Duration(0, limit)
}

// Crash ends the member's process immediately. With powerLoss, its disks may lose unsynced data.
func (s *Replica) Crash(powerLoss bool) {
	if s.abortStart() {
		s.StartSoon()
	}
	if !s.Host.Up() {
		return
	}
	c := s.Cluster
	s.Process = nil
	s.Stopping = false
	notify(c.On.Crashing, s)
	before, now := c.World.Counts, &c.World.Counts
	s.Host.Crash(powerLoss)
	if powerLoss {
		s.Moves++
	}
	lost, torn := now.LostWrites-before.LostWrites, now.TornWrites-before.TornWrites
	if undone := now.UndoneNames - before.UndoneNames; lost+torn+undone > 0 {
		c.Story.SayOf(story.OfDisk,
			"%s loses unsynced data: %d lost writes, %d torn writes, %d directory changes",
			s.Name, lost, torn, undone)
	}
	notify(c.On.Crashed, s)
}

// Resume resumes a paused member, unless it has restarted since epoch.
func (s *Replica) Resume(epoch uint32) {
	if s.Host.Paused() && s.Host.Epoch() == epoch {
		s.Cluster.Story.Say("%s resumes", s.Name)
		s.Host.Resume()
	}
}

// Isolate partitions a member from all others, or heals that. Members added meanwhile can reach it.
func (s *Replica) Isolate(isolate bool) {
	if isolate {
		s.isolations = append(s.isolations, s.Cluster.Effects.Isolate(s.Host))
		return
	}
	last := len(s.isolations) - 1
	s.isolations[last].Release()
	s.isolations = s.isolations[:last]
}

// Refusals returns the number of errors injected into the member's disks.
func (s *Replica) Refusals() (n uint64) {
	for _, name := range DiskNames {
		n += s.Host.Disk(name).InjectedErrors()
	}
	return n
}

// Observer returns an observer for an offline tool that applies the member's log.
func (s *Replica) Observer() core.Observer { return observer{&Process{Replica: s}} }

// Logger returns a logger that writes to the story.
func (s *Replica) Logger() port.Logger { return logger{s} }

type logger struct{ *Replica }

// Muted implements port.Logger.
func (l logger) Muted() bool { return !l.Cluster.Story.Telling }

// Log implements port.Logger.
func (l logger) Log(level port.Level, msg string, kv ...any) {
	l.Cluster.Story.Log(l.Name, level, msg, kv)
	notify2(l.Cluster.On.Logged, l.Replica, msg)
}
