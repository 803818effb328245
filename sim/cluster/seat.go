package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/internal/effect"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
)

// Seat is one member's place in the cluster, over all its lives.
type Seat struct {
	locals
	Cluster *Cluster
	Peer    node.Peer
	Name    string
	Host    *world.Host
	// Flags are those of its next start.
	Flags boot.Flags
	// Process is the member while it lives; nil in between.
	Process *Process
	// Starts counts its lives.
	Starts int
	// StartPlanned says that somebody will start it, so StartSoon does not.
	StartPlanned bool
	// Stopping: it was asked to stop. Absent: it is to stay down.
	Stopping, Absent bool
	// Reads is the newest format version that its build reads; 0: all.
	Reads format.Version

	// Joins are the members that it is told of at each start; nil: it has founded the cluster.
	Joins []node.Peer
	// Learner and Removed go by the member that has come furthest. Gone: it has found out.
	Learner, Removed, Gone bool
	// Pending: it is a voter that does not count yet. Admitted: the state has recorded its disk.
	Pending, Admitted bool

	Losses
	// RefusalsAtStart are the Refusals before this life.
	RefusalsAtStart uint64

	calendar              calendar
	pendingStart          *startAttempt   // the one that waits for other members; nil: none does
	listedURLs            []string        // its last peer URLs in the member list
	advisedInitialCluster string          // the --initial-cluster that a refusal has named for the next start
	crashRNG              *prng.Source    // draws where its host dies before the member is opened
	isolations            []effect.Handle // those of Isolate
	repairURLs            []string        // those for which it has asked to be replaced
	startRNG              *prng.Source    // draws when and how it starts
	idRNG                 *prng.Source    // draws node.Config.Life
}

// Losses is what a member may lack, or have wrong. Whoever brings that about says so here, and
// checks go by it.
type Losses struct {
	// Began says that a member has applied an entry beyond those that found the cluster, from the
	// present disks.
	Began bool
	// PutBack puts back the disks that were taken away. It is nil where none were, or where a member
	// has begun anew since, so that the old disks are worthless.
	PutBack func()
	// Until it has applied the entry LacksUpTo it lacks something that was committed, and until
	// Behind something that it has acknowledged. 0: it does not.
	LacksUpTo, Behind uint64
	// MayBeDamaged: it has started in spite of damage, some of which may still be on its disks.
	MayBeDamaged bool
	// FatallyDamaged: a fault has damaged the disks so that no start can succeed.
	FatallyDamaged bool
	// ValuesDamaged: values on its disk were damaged at some time.
	ValuesDamaged bool
	// FoundDamage: a member has found damage on these disks.
	FoundDamage bool
	// Installed is the last entry of the snapshot that it has taken over last. It has no log before.
	Installed  uint64
	maxApplied uint64 // the last entry that any of its runs has applied
	// Closed keeps clients out. WrongFrom is the first entry that may be wrong here; 0: none.
	Closed    bool
	WrongFrom uint64
}

// Unready says that the disks may hold less than their members have promised, or nothing yet.
func (l *Losses) Unready() bool { return l.PutBack != nil || !l.Began || l.Behind > 0 }

// DiskNames are those of the two disks on which a member's log and snapshots were when it last ran.
var DiskNames = []string{"wal", "snap"}

// Lanes names the lanes of a member: the fields of its ports that are such. A life makes them in
// this order.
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

// String is the seat's name.
func (s *Seat) String() string { return s.Name }

// Config is what a life of the member is told, but for its number.
func (s *Seat) Config() node.Config {
	c := s.Cluster.Setup.Node
	if c.ID, c.KnownFormat = s.Peer.ID, s.Reads; s.Joins != nil {
		c.Bootstrap, c.Joins = nil, s.Joins
	}
	return c
}

// ClientURLs are where clients find a member in one of its lives. Each has its own, as if the
// member had been moved.
func (s *Seat) ClientURLs(incarnation int) []string {
	return []string{fmt.Sprintf("http://%s.%d:2379", s.Name, incarnation)}
}

func (p *Process) ports() node.Ports {
	s, c := p.Seat, p.Seat.Cluster
	minLatency, maxLatency := c.Setup.DiskLeast, c.Setup.DiskMost
	ports := node.Ports{
		Clock:        s.Host.Clock(),
		Network:      &network{s.Host.Network(), p},
		WALDisk:      s.Host.Disk("wal"),
		SnapshotDisk: s.Host.Disk("snap"),
		WALLane:      s.Host.Lane(minLatency, maxLatency),
		SnapshotLane: s.Host.Lane(minLatency, 4*maxLatency),
		ReachLane:    s.Host.Lane(minLatency, maxLatency),
		HistoryLane:  s.Host.Lane(minLatency, maxLatency),
		ScrubLane:    s.Host.LaneApart("scrub", minLatency, maxLatency),
		ValueLane:    s.Host.LaneApart("values", minLatency, maxLatency),
		Logger:       s.Logger(),
		Observer:     observer{p},
		Calendar:     &s.calendar,
	}
	if s.Host.Lanes() != len(Lanes) {
		panic(fmt.Sprintf("sim: a member has the lanes %v, and is given %d", Lanes, s.Host.Lanes()))
	}
	if b := c.Bucket; b != nil {
		ports.Backup = &node.BackupPorts{Bucket: b,
			LogLane: b.Lane(s.Host, "shipping"), BaseLane: b.Lane(s.Host, "bases"),
			NewHistory: func() string { return fmt.Sprintf("%016x", s.idRNG.Uint64()) }}
	}
	if incarnation := s.Starts; c.Setup.Publishing {
		ports.Joined = func() { p.Published = incarnation }
		ports.TokenKey = func() string { return fmt.Sprint(s.crashRNG.Uint64()) }
	}
	notify2(c.On.Wiring, p, &ports)
	return ports
}

// StartSoon schedules a start.
func (s *Seat) StartSoon() {
	c := s.Cluster
	if s.StartPlanned || c.ByHand {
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

// StartAfter keeps a stopped member down for a time, and starts it then.
func (s *Seat) StartAfter(d time.Duration) {
	s.StartPlanned = true
	s.Cluster.Effects.HoldDown(s.Host, func() { s.Start(false) }).For(d)
}

// Restart crashes the member, and schedules its next start.
func (s *Seat) Restart(powerLoss bool) {
	s.Crash(powerLoss)
	s.StartSoon()
}

// Retire stops the member for good.
func (s *Seat) Retire() {
	s.Gone = true
	s.Absent = true
	s.Crash(false)
}

// Stagger draws a time that is shorter than most, so that members don't start in the same moment.
func (s *Seat) Stagger(limit time.Duration) time.Duration { return s.startRNG.Duration(0, limit) }

// Crash ends the member's life at once. Without power, its disks lose what they please of what is
// not synced.
func (s *Seat) Crash(powerLoss bool) {
	if s.abortStart() {
		s.StartSoon()
	}
	if !s.Host.Up() {
		return
	}
	c := s.Cluster
	s.Process, s.Stopping = nil, false
	notify(c.On.Crashing, s)
	before, now := c.World.Counts, &c.World.Counts
	s.Host.Crash(powerLoss)
	lost, torn := now.LostWrites-before.LostWrites, now.TornWrites-before.TornWrites
	if undone := now.UndoneNames - before.UndoneNames; lost+torn+undone > 0 {
		c.Story.SayOf(story.OfDisk,
			"%s loses what was not synced: %d writes, a part of %d more, %d changes of names",
			s.Name, lost, torn, undone)
	}
	notify(c.On.Crashed, s)
}

// Resume lets a member go on that is held still, unless another life of it has begun since.
func (s *Seat) Resume(epoch uint32) {
	if s.Host.Paused() && s.Host.Epoch() == epoch {
		s.Cluster.Story.Say("%s goes on", s.Name)
		s.Host.Resume()
	}
}

// Isolate cuts a member off from all others, or ends that. Members that are added meanwhile reach it.
func (s *Seat) Isolate(isolate bool) {
	if isolate {
		s.isolations = append(s.isolations, s.Cluster.Effects.Isolate(s.Host))
		return
	}
	last := len(s.isolations) - 1
	s.isolations[last].Release()
	s.isolations = s.isolations[:last]
}

// Refusals counts the operations that the member's disks have refused on demand.
func (s *Seat) Refusals() (n uint64) {
	for _, name := range DiskNames {
		n += s.Host.Disk(name).Hurts()
	}
	return n
}

// Observer is for a tool that applies the member's log while it is down.
func (s *Seat) Observer() node.Observer { return observer{&Process{Seat: s}} }

// Logger takes the member's log lines to the story.
func (s *Seat) Logger() port.Logger { return logger{s} }

type logger struct{ *Seat }

// Muted implements port.MutedLogger.
func (l logger) Muted() bool { return !l.Cluster.Story.Telling }

// Log implements port.Logger.
func (l logger) Log(level port.Level, msg string, kv ...any) {
	l.Cluster.Story.Log(l.Name, level, msg, kv)
}
