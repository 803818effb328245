// Package stage is the playground's interactive simulated run. It uses no goroutines, and replaces
// crypto/rand.Reader while it runs, so a process may have only one caller at a time.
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

// Stage is a recorded run that its caller controls. It has no faults, restarts or clients of its
// own. It continues after an invariant violation, to show the consequences.
//
// Methods that change the run must be called from an event (After), within Advance. The run does
// not depend on how time is divided among calls of Advance.
type Stage struct {
	run      *scenario.Run
	raftRand io.Reader // replaces rand.Reader
	recorder *recorder
	checker  historyChecker
	// clients are by name, and never ranged.
	clients map[string]*client.Connection
	// restoredBackup is the backup from which the cluster was restored, or nil.
	restoredBackup []byte
	stopReason     string
	flood          *scenario.Flooder // nil if there is none
}

const (
	// maxMembers limits the initial cluster size.
	maxMembers = 7
	// maxDuration and maxFilmEvents limit a run, so that a browser can store and replay it.
	maxDuration   = 15 * time.Minute
	maxFilmEvents = 300_000
)

// stageSetup returns a setup with visibly slow messages and disks, and small WAL segments.
func stageSetup() setup.Setup {
	const ms = time.Millisecond
	c := setup.Plain()
	c.Chance = 0
	c.Publishing = true
	c.NoticedEnds = true
	c.Patience = maxDuration
	c.Watches.Large = true
	c.Fair.DelayLeast = 16 * ms
	c.Fair.DelayMost = 22 * ms
	c.DiskLeast = 15 * ms
	c.DiskMost = 25 * ms
	n := &c.Node
	n.SegmentBytes = 4 << 10
	n.SnapshotEntries = 200
	n.ScrubInterval = 2 * time.Second
	n.HealthyAfter = time.Second
	n.LeaseCheckpointInterval = 30 * time.Second
	n.RequestTimeout = 7 * time.Second
	n.MaxPendingRequests = maxPendingRequests
	n.Limits.ProposedBytes = maxProposedBytes
	return c
}

// New creates the cluster that a plan configures. The caller plays the plan's events. stopAt is
// sim.Options.StopAt.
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

// Now returns the simulated time.
func (s *Stage) Now() time.Duration { return s.run.World.Now() }

// After calls fn after d, in an event without a cause.
func (s *Stage) After(d time.Duration, fn func()) {
	s.run.World.After(min(d, 2*maxDuration), world.Client, func() {
		s.run.World.Because(0)
		fn()
	})
}

// Advance runs all events that are due by until.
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

// Reel returns the film after its first skip events. The caller must not change it.
func (s *Stage) Reel(skip int) film.Reel {
	events := s.recorder.events
	return film.Reel{
		Until: film.TimeOf(s.Now()), Fingerprint: fmt.Sprintf("%016x", s.run.World.Fingerprint()),
		Verdict: s.verdict(), Over: s.stopReason, Events: events[min(skip, len(events)):],
	}
}

// Record adds the caller's event to the film.
func (s *Stage) Record(e film.Event) { s.recorder.record(e) }

// Await calls done once, for the next matching event. done must not change the run directly.
func (s *Stage) Await(match func(*film.Event) bool, done func()) {
	s.recorder.waiters = append(s.recorder.waiters, eventWaiter{match, done})
}

// Members returns the names of the members that were not removed.
func (s *Stage) Members() (names []string) {
	for _, seat := range s.run.Present() {
		names = append(names, seat.Name)
	}
	return names
}

// Leader returns the leader with the highest term, or "".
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
