// Package cluster runs the members of a simulation. A Replica is one member across its restarts.
// The package starts members as production does, crashes them, and tracks the membership. It knows
// neither faults nor clients. Its main invariant is that no member exits without an AllowedExit.
// Other packages observe it through Hooks.
//
// Concurrency: everything runs on one goroutine.
package cluster

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/report/counts"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Cluster holds the members of one run, and their world.
type Cluster struct {
	Setup  setup.Setup
	World  *world.World
	Story  *story.Story
	Counts counts.Counts
	// WallClockStart is the true wall-clock time at the start of the run.
	WallClockStart time.Time
	// Effects are the reversible faults that are active.
	Effects *effect.Table
	// Bucket receives the continuous backup. It is nil without one.
	Bucket *world.Bucket
	// Replicas has all past and present members, in order of addition.
	Replicas []*Replica
	On       Hooks
	// AllowedExits are the permitted reasons for a member to exit or refuse to start.
	AllowedExits []AllowedExit

	// Memberships are the voters and learners after each entry, as the members report them.
	Memberships replicas.Members
	// Members is the current member list. It is set only after AllowChanges.
	Members       []logentry.MemberInfo
	latestMembers []logentry.MemberInfo // like Members, but always set
	changeRNG     *prng.Source          // draws when new members start; nil before AllowChanges

	// Healed is set when the faults have healed, and Checking during the final checks.
	Healed, Checking bool
	// Manual disables automatic starts: a person starts the members.
	Manual bool
	// Until, if not 0, is when the run is aborted.
	Until time.Duration
	// Without names an invariant that is not enforced.
	Without string
	// Excuses, unless nil, reports whether a violation is a documented result of the run's damage.
	Excuses func(*Failure) bool
	// Failure is the first violation of an invariant, or nil.
	Failure *Failure

	// WrongClocks is set once any wall clock has been wrong.
	WrongClocks bool
	latestDate  time.Time // LatestDate, as of the last step of a wall clock

	// rival is a second cluster history on these hosts, and origin points back. Both are usually
	// nil.
	rival, origin *Cluster

	lastStamp    uint64
	nameReplacer *strings.Replacer // replaces member ids by names
}

// New returns a cluster without members, so that listeners can register first. It replaces
// crypto/rand.Reader, from which Raft draws.
func New(s setup.Setup, tracer *world.Tracer) *Cluster {
	c := NewUnseeded(s, tracer)
	rand.Reader = c.World.Draws(c.World.Stream("raft"))
	return c
}

// NewUnseeded is New for a process that runs other code, too. It leaves crypto/rand alone, so the
// seed does not decide Raft's election timeouts.
func NewUnseeded(s setup.Setup, tracer *world.Tracer) *Cluster {
	c := &Cluster{Setup: s, World: world.New(s.Seed, tracer)}
	c.WallClockStart = wallClockStart(s.Seed)
	c.Setup.Node.Bootstrap, c.Setup.Node.ClusterID = s.Bootstrap()
	c.World.KeyByLocation(s.Salt)
	c.Effects = effect.New(c.World, &c.Setup.Fair)
	c.Story = story.New(c.World, tracer, c.Named, c.hostName)
	if s.Backups {
		c.Bucket = c.World.NewBucket()
	}
	c.AllowedExits = []AllowedExit{memberRemoved, peersUnavailable}
	return c
}

// Now returns the true time, in nanoseconds.
func (c *Cluster) Now() int64 { return int64(c.World.Now()) }

// Stamp returns a strictly increasing timestamp: the true time, or just after the previous stamp.
func (c *Cluster) Stamp() uint64 {
	c.lastStamp = max(c.lastStamp+1, uint64(c.Now()))
	return c.lastStamp
}

// After calls fn after d, as a fault event.
func (c *Cluster) After(d time.Duration, fn func()) { c.World.After(d, world.Fault, fn) }

// MaxEvents limits the events of a run. The longest have several hundred thousand.
const MaxEvents = 10_000_000

// eventLimit raises MaxEvents for a run that was chosen to be large and long. A member has a few
// hundred events per second.
func (c *Cluster) eventLimit() uint64 {
	return max(MaxEvents, uint64(c.Setup.Members)*uint64(c.Setup.FaultPhase/time.Millisecond))
}

// Advance runs events until a time, until cond holds, or until the run fails. It reports whether
// cond holds.
func (c *Cluster) Advance(until time.Duration, cond func() bool) bool {
	for c.Failure == nil {
		if cond != nil && cond() {
			return true
		}
		switch {
		case c.Until > 0 && c.World.Now() > c.Until:
			c.Failf("broken off", "the run has reached its time limit of %v", c.Until)
		case c.World.Count() > c.eventLimit():
			c.Failf("liveness", "more than %d events in %v: the members are in a livelock",
				c.eventLimit(), c.World.Now())
		case !c.World.Step(until):
			return false
		default:
			for _, f := range c.On.Stepped {
				f()
			}
		}
	}
	return false
}

// Leader returns the member that considers itself leader in the highest term, or nil.
func (c *Cluster) Leader() (leader *Replica) {
	var term uint64
	for _, s := range c.Replicas {
		if s.Process != nil && s.Process.Role == core.Leader {
			if t := s.Process.Member.Status().Term; leader == nil || t > term {
				leader, term = s, t
			}
		}
	}
	return leader
}

// Present returns the replicas that are neither absent nor removed.
func (c *Cluster) Present() []*Replica {
	return slices.DeleteFunc(slices.Clone(c.Replicas),
		func(s *Replica) bool { return s.Absent || s.Removed })
}

// Voters returns the replicas that count towards the quorum.
func (c *Cluster) Voters() []*Replica {
	return slices.DeleteFunc(slices.Clone(c.Replicas),
		func(s *Replica) bool { return s.Removed || s.Learner || s.Pending })
}

// StartAll schedules a start of each member that is down and not absent.
func (c *Cluster) StartAll() {
	for _, s := range c.Replicas {
		if !s.Host.Up() && !s.Absent {
			s.StartPlanned = false
			s.StartSoon()
		}
	}
}

// ReplicaOf returns the replica that a plan names. A plan that is being minimized may name more
// members than exist, so the number wraps around. plan.Audit reports that.
func (c *Cluster) ReplicaOf(name string) (*Replica, error) {
	number, ok := strings.CutPrefix(name, "m")
	if !ok {
		return nil, fmt.Errorf("%q is not a member name: use m0, m1 and so on", name)
	}
	n, err := strconv.ParseUint(number, 10, 31)
	return c.Replicas[int(n)%len(c.Replicas)], err
}

// NameOf returns a member's name.
func (c *Cluster) NameOf(id port.MemberID) string {
	if s := c.replicaOf(id); s != nil {
		return s.Name
	}
	return "none"
}

func (c *Cluster) replicaOf(id port.MemberID) *Replica {
	for _, s := range c.Replicas {
		if s.Peer.ID == id {
			return s
		}
	}
	return nil
}

// Named replaces the member ids in text by names.
func (c *Cluster) Named(text string) string {
	if c.nameReplacer == nil {
		var pairs []string
		for _, s := range c.Replicas {
			hex, decimal := fmt.Sprintf("%x", uint64(s.Peer.ID)), fmt.Sprint(uint64(s.Peer.ID))
			pairs = append(pairs, "member "+hex, s.Name, hex, s.Name, decimal, s.Name)
		}
		c.nameReplacer = strings.NewReplacer(pairs...)
	}
	return c.nameReplacer.Replace(text)
}

func (c *Cluster) hostName(h *world.Host) string {
	return c.Replicas[h.Index()].Name
}

func init() { mark.PoisonBuffers() }
