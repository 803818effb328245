// Package stage is the simulated run of the playground, which a person directs.
package stage

import (
	"crypto/rand"
	"fmt"
	"io"
	"time"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/film"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// Stage is a run that somebody else directs, and that is filmed: the playground's. Nothing breaks
// or starts by itself, and there are no clients but the director's. It goes on after a promise was
// broken, so that one can see what follows.
//
// All that changes the run must be called from an event (After), within Advance. How time is
// divided among calls of Advance changes nothing.
type Stage struct {
	run      *scenario.Run
	raftRand io.Reader // what raft draws from
	recorder *recorder
	checker  historyChecker
	// clients are the clients by their names; looked up, never ranged.
	clients map[string]*client.Connection
	// restoredBackup is the backup that the cluster has begun with; nil: it has begun empty.
	restoredBackup []byte
	stopReason     string
	flood          *scenario.Flooder // nil: there is none
}

const (
	// maxMembers is how many members a stage can begin with.
	maxMembers = 7
	// maxDuration and maxFilmEvents bound a run, so that a browser can keep its film and repeat it.
	maxDuration   = 15 * time.Minute
	maxFilmEvents = 300_000
)

// stageSetup has messages and disks slow enough to be seen, and a log that rotates soon.
func stageSetup() setup.Setup {
	const ms = time.Millisecond
	c := setup.Plain()
	c.Chance, c.Publishing, c.NoticedEnds, c.Patience, c.Watches.Large = 0, true, true, maxDuration, true
	c.Fair.DelayLeast, c.Fair.DelayMost, c.DiskLeast, c.DiskMost = 16*ms, 22*ms, 15*ms, 25*ms
	n := &c.Node
	n.SegmentBytes, n.SnapshotEntries, n.ScrubInterval = 4<<10, 200, 2*time.Second
	n.HealthyAfter, n.LeaseCheckpointInterval, n.RequestTimeout = time.Second, 30*time.Second, 7*time.Second
	n.MaxPendingRequests, n.Limits.ProposedBytes = maxPendingRequests, maxProposedBytes
	return c
}

// New makes the cluster that a plan sets up. The plan's events are the director's matter.
// stopAt is Options.StopAt.
func New(p *plan.Plan, stopAt uint64) (*Stage, error) {
	c := stageSetup()
	if err := c.Set(p.Set); err != nil {
		return nil, err
	}
	if c.Members > maxMembers {
		return nil, fmt.Errorf("%d members are too many to show: use 1 to %d", c.Members, maxMembers)
	}
	defer func(saved io.Reader) { rand.Reader = saved }(rand.Reader)
	r := scenario.New(c, nil, false)
	s := &Stage{run: r, raftRand: rand.Reader, recorder: newRecorder(r), checker: newHistoryChecker(), clients: map[string]*client.Connection{}}
	r.ByHand = true
	r.World.StopAt(stopAt)
	r.World.SteadyDisks(true)
	r.AllowChanges()
	for _, seat := range r.Seats {
		r.After(seat.Stagger(c.Node.TickInterval), func() { s.start(seat) })
	}
	return s, nil
}

// Now is the simulated time.
func (s *Stage) Now() time.Duration { return s.run.World.Now() }

// After has fn called once d has passed, as an event that nothing in the cluster has caused.
func (s *Stage) After(d time.Duration, fn func()) {
	s.run.World.After(min(d, 2*maxDuration), world.Client, func() {
		s.run.World.Because(0)
		fn()
	})
}

// Advance lets all happen that is due up to a time.
func (s *Stage) Advance(until time.Duration) {
	defer func(saved io.Reader) { rand.Reader = saved }(rand.Reader)
	rand.Reader = s.raftRand
	r := s.run
	defer func() {
		if p := recover(); p != nil {
			r.Fail(r.Panicked(p))
			s.stopReason = "The run has ended with a panic."
		}
	}()
	for s.stopReason == "" && r.World.Step(min(until, maxDuration)) {
		s.recorder.recordChanges()
		if len(s.recorder.events) > maxFilmEvents || r.World.Count() > cluster.EventsMost {
			s.stopReason = "The run has reached the playground's event limit."
		}
	}
	if s.stopReason == "" && until >= maxDuration {
		s.stopReason = fmt.Sprintf("A run lasts %.0f simulated minutes.", maxDuration.Minutes())
	}
}

// Reel returns the film without its first events. The caller must not change it.
func (s *Stage) Reel(skip int) film.Reel {
	events := s.recorder.events
	return film.Reel{
		Until: film.TimeOf(s.Now()), Fingerprint: fmt.Sprintf("%016x", s.run.World.Fingerprint()),
		Verdict: s.verdict(), Over: s.stopReason, Events: events[min(skip, len(events)):],
	}
}

// Record adds an event of the director's to the film.
func (s *Stage) Record(e film.Event) { s.recorder.record(e) }

// Await has done called once, for the next event that fits. It must not touch the run at once.
func (s *Stage) Await(match func(*film.Event) bool, done func()) {
	s.recorder.waiters = append(s.recorder.waiters, eventWaiter{match, done})
}

// Members are the names of all that were not removed.
func (s *Stage) Members() (names []string) {
	for _, seat := range s.run.Present() {
		names = append(names, seat.Name)
	}
	return names
}

// Leader is the member that leads in the highest term; empty: none does.
func (s *Stage) Leader() string {
	if l := s.run.Leader(); l != nil {
		return l.Name
	}
	return ""
}

// seat finds a member by its name.
func (s *Stage) seat(name string) (*cluster.Seat, error) {
	for _, seat := range s.run.Seats {
		if seat.Name == name {
			return seat, nil
		}
	}
	return nil, fmt.Errorf("unknown member %q: use one of %v", name, s.Members())
}
