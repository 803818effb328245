// Package cluster is the members of a simulated run: it starts them as production does, crashes
// them, and follows who belongs to the cluster. It knows neither faults nor clients, and holds
// members to one promise only: none ends without an Excuse. All else listens to its Hooks.
//
// Concurrency: all of it takes place on one goroutine.
package cluster

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/counts"
	"github.com/detcd/detcd/sim/internal/effect"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// Cluster is the members of one run, in their world.
type Cluster struct {
	Setup  setup.Setup
	World  *world.World
	Story  *story.Story
	Counts counts.Counts
	// Effects are the reversible faults that are active.
	Effects *effect.Table
	// Bucket is where the members ship their log; nil: they don't.
	Bucket *world.Bucket
	// Seats are those of all members that there ever were, in the order in which they came.
	Seats []*Seat
	On    Hooks
	// Excuses are the reasons for which a member may end, or refuse to start.
	Excuses []Excuse

	// Rosters are the voters and learners after each entry, as members have told them.
	Rosters replicas.Members
	// Members are the present ones. They are known only where they may change.
	Members       []statemachine.MemberInfo
	latestMembers []statemachine.MemberInfo // the same, also while they may not change
	changeRNG     *prng.Source              // draws when new members start; nil: the members stay

	// Healed says that trouble is over, and Judging that the whole run is.
	Healed, Judging bool
	// ByHand has a person start members: none starts by itself.
	ByHand bool
	// Until is when the run is broken off; 0: it takes its course.
	Until time.Duration
	// Without names a promise that is not held.
	Without string
	// Failure is the first one; nil: all promises are kept so far.
	Failure *Failure

	// WrongClocks says that a wall clock has been wrong at some time.
	WrongClocks bool
	latestDate  time.Time // LatestDate, as of the last step of a wall clock

	// rival is the second history on this one's hosts, and origin the reverse. Mostly both are nil.
	rival, origin *Cluster

	lastStamp    uint64            // the last one
	nameReplacer *strings.Replacer // of members, for their ids
}

// New returns a cluster without members, so that listeners can join first. It takes over the source
// from which raft draws.
func New(s setup.Setup, tracer *world.Tracer) *Cluster {
	c := NewUnseeded(s, tracer)
	rand.Reader = c.World.Draws(c.World.Stream("raft"))
	return c
}

// NewUnseeded is New for a process that runs other code, too. It leaves crypto/rand alone, so the
// seed does not decide Raft's election timeouts.
func NewUnseeded(s setup.Setup, tracer *world.Tracer) *Cluster {
	c := &Cluster{Setup: s, World: world.New(s.Seed, tracer)}
	c.Setup.Node.Bootstrap, c.Setup.Node.ClusterID = s.Bootstrap()
	c.World.ByPlace(s.Chance)
	c.Effects = effect.New(c.World, &c.Setup.Fair)
	c.Story = story.New(c.World, tracer, c.Named, c.hostName)
	if s.Backups {
		c.Bucket = c.World.NewBucket()
	}
	c.Excuses = []Excuse{memberRemoved, peersUnavailable}
	return c
}

// Now is the true time, in nanoseconds.
func (c *Cluster) Now() int64 { return int64(c.World.Now()) }

// Stamp is the true time for what has an order: a little later than the last stamp, where that had
// the same time.
func (c *Cluster) Stamp() uint64 {
	c.lastStamp = max(c.lastStamp+1, uint64(c.Now()))
	return c.lastStamp
}

// After has something befall the members in a while.
func (c *Cluster) After(d time.Duration, fn func()) { c.World.After(d, world.Fault, fn) }

// EventsMost bounds a run; the longest have some hundred thousand.
const EventsMost = 10_000_000

// Advance lets the world go on until a time, or until a condition holds or the run has failed. It
// says whether the condition came to hold.
func (c *Cluster) Advance(until time.Duration, cond func() bool) bool {
	for c.Failure == nil {
		if cond != nil && cond() {
			return true
		}
		switch {
		case c.Until > 0 && c.World.Now() > c.Until:
			c.Failf("broken off", "it was not to go on after %v", c.Until)
		case c.World.Count() > EventsMost:
			c.Failf("liveness", "more than %d events in %v: the members keep each other busy",
				uint64(EventsMost), c.World.Now())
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

// Leader returns the seat of a member that leads, as far as it knows; nil if there is none.
func (c *Cluster) Leader() (leader *Seat) {
	var term uint64
	for _, s := range c.Seats {
		if s.Process != nil && s.Process.Role == node.Leader {
			if t := s.Process.Member.Status().Term; leader == nil || t > term {
				leader, term = s, t
			}
		}
	}
	return leader
}

// Present are the members that are not left out. Who was removed is no member.
func (c *Cluster) Present() []*Seat {
	return slices.DeleteFunc(slices.Clone(c.Seats),
		func(s *Seat) bool { return s.Absent || s.Removed })
}

// Voters are the seats of the members that count towards the quorum.
func (c *Cluster) Voters() []*Seat {
	return slices.DeleteFunc(slices.Clone(c.Seats),
		func(s *Seat) bool { return s.Removed || s.Learner || s.Pending })
}

// StartAll starts everyone who is down and is to come back.
func (c *Cluster) StartAll() {
	for _, s := range c.Seats {
		if !s.Host.Up() && !s.Absent {
			s.StartPlanned = false
			s.StartSoon()
		}
	}
}

// SeatOf returns the seat that a plan names. Where that was changed there may be fewer members than
// it names: then another one has the part.
func (c *Cluster) SeatOf(name string) (*Seat, error) {
	number, ok := strings.CutPrefix(name, "m")
	if !ok {
		return nil, fmt.Errorf("%q is no member: they are m0, m1 and so on", name)
	}
	n, err := strconv.ParseUint(number, 10, 31)
	return c.Seats[int(n)%len(c.Seats)], err
}

// NameOf is the name of a member.
func (c *Cluster) NameOf(id port.MemberID) string {
	if s := c.seatOf(id); s != nil {
		return s.Name
	}
	return "none"
}

func (c *Cluster) seatOf(id port.MemberID) *Seat {
	for _, s := range c.Seats {
		if s.Peer.ID == id {
			return s
		}
	}
	return nil
}

// Named puts the names that a run has for its members in the place of their ids.
func (c *Cluster) Named(text string) string {
	if c.nameReplacer == nil {
		var pairs []string
		for _, s := range c.Seats {
			hex, decimal := fmt.Sprintf("%x", uint64(s.Peer.ID)), fmt.Sprint(uint64(s.Peer.ID))
			pairs = append(pairs, "member "+hex, s.Name, hex, s.Name, decimal, s.Name)
		}
		c.nameReplacer = strings.NewReplacer(pairs...)
	}
	return c.nameReplacer.Replace(text)
}

func (c *Cluster) hostName(h *world.Host) string {
	return c.Seats[h.Index()].Name
}
