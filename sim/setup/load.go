package setup

import (
	"cmp"
	"errors"
	"time"

	"github.com/detcd/detcd/sim/prng"
)

// pickFlood has a client flood the members in some runs, when all trouble is over. Their bounds are far
// below production's, so that some hundred requests are a flood. All else is as in production: what
// is promised then is about time.
func (c *Setup) pickFlood() {
	s := prng.New(c.Seed, "floods")
	if c.Floods = s.Permille(100) && c.Lag.Rounds == 0; !c.Floods {
		return
	}
	c.usualPace()
	c.boundFlood()
}

// boundFlood gives the members the bounds that a flood's promises are made for.
func (c *Setup) boundFlood() {
	c.Node.MaxPendingRequests, c.Node.Limits.ProposedBytes = floodPending, floodProposed
	c.Node.MaxPendingBytes = floodPendingBytes
}

// FitFlood is boundFlood for a plan. It refuses other bounds, with which a flood proves nothing.
func (c *Setup) FitFlood() error {
	if !c.Floods {
		return nil
	}
	n := &c.Node
	if cmp.Or(n.MaxPendingRequests, floodPending) != floodPending ||
		cmp.Or(n.MaxPendingBytes, floodPendingBytes) != floodPendingBytes ||
		cmp.Or(n.Limits.ProposedBytes, floodProposed) != floodProposed {
		return errors.New("a flood brings its own bounds: remove the lines that set " +
			"Node.MaxPendingRequests, Node.MaxPendingBytes and Node.Limits.ProposedBytes")
	}
	c.boundFlood()
	return nil
}

// LagSetup is what a run has of a follower that misses something under steady load, once all faults have ended.
type LagSetup struct {
	// Rounds is how often a follower is away; 0: never in this run.
	Rounds  int
	Writers int
	Pause   time.Duration // between an answer and a writer's next request
	// ValueBytes is the size of what is written.
	ValueBytes int
	// Slowness is how slow the disk of the follower is, in percent.
	Slowness int
	// Rotten: the leader has kept what the follower misses, and can't read all of it.
	Rotten bool
}

// pickLag draws the lagging of a follower, in some runs, and bounds of the log so small that the follower misses more than they hold.
func (c *Setup) pickLag() {
	s := prng.New(c.Seed, "lag")
	if few := s.Permille(250); !few || c.Members < 3 {
		return
	}
	c.Lag = LagSetup{Rounds: 1 + s.Intn(2), Writers: 2 + s.Intn(4), Pause: s.Duration(time.Millisecond, 20*time.Millisecond),
		ValueBytes: 300 + s.Intn(1500), Slowness: 100 + s.Intn(300)}
	c.TightDisks = false
	n := &c.Node
	n.CatchUpEntries, n.CatchUpBytes, n.RetainBytes = uint64(1+s.Intn(10)), s.Between(1, 4<<10), s.Between(1, 4<<10)
	n.SegmentBytes, n.SnapshotEntries, n.ChunkBytes = s.Between(4<<10, 12<<10), uint64(10+s.Intn(50)), int(s.Between(1<<10, 3<<10))
	if prng.New(c.Seed, "lag rotten").Permille(300) {
		// What can't be read must not be gone before the follower has to be level.
		c.Lag.Rotten, n.RetainBytes = true, 64<<20
	}
}

const (
	// floodProposed is Limits.ProposedBytes, and floodPending MaxPendingRequests, where there is a flood.
	floodProposed, floodPending = 16 << 10, 250
	// FloodLarge is the size of large values. floodPendingBytes is MaxPendingBytes: as many of them
	// wait as make the same work as floodPending small ones.
	FloodLarge, floodPendingBytes = 4 << 10, floodPending / 3 * FloodLarge
)
