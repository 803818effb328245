// Package playground is the playground's interactive simulated run. It uses no goroutines, and
// replaces crypto/rand.Reader while it runs, so a process may have only one caller at a time.
package playground

import (
	"crypto/rand"
	"fmt"
	"io"
	"time"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/playground/recording"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// Session is a recorded run that its caller controls. It has no faults, restarts or clients of its
// own. It continues after an invariant violation, to show the consequences.
//
// Methods that change the run must be called from an event (After), within Advance. The run does
// not depend on how time is divided among calls of Advance.
type Session struct {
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
	// maxDuration and maxRecordedEvents limit a run, so that a browser can store and replay it.
	maxDuration       = 15 * time.Minute
	maxRecordedEvents = 300_000
)

// stageSetup returns a setup with visibly slow messages and disks, and small WAL segments.
func stageSetup() setup.Setup {
	const ms = time.Millisecond
	c := setup.Plain()
	c.Salt = 0
	c.Publishing = true
	c.NoticedEnds = true
	c.Timeout = maxDuration
	c.Watches.Large = true
	c.Fair.MinDelay = 16 * ms
	c.Fair.MaxDelay = 22 * ms
	c.MinDiskLatency = 15 * ms
	c.MaxDiskLatency = 25 * ms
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
func New(p *plan.Plan, stopAt uint64) (*Session, error) {
	c := stageSetup()
	if err := c.Set(p.Set); err != nil {
		return nil, err
	}
	if c.Members > maxMembers {
		return nil, fmt.Errorf("%d members are too many to show: use 1 to %d", c.Members, maxMembers)
	}
	defer func(saved io.Reader) { rand.Reader = saved }(rand.Reader)
	r := scenario.New(c, nil, false)
	s := &Session{run: r, raftRand: rand.Reader, recorder: newRecorder(r), checker: newHistoryChecker(), clients: map[string]*client.Connection{}}
	r.Manual = true
	r.World.StopAt(stopAt)
	r.World.SteadyDisks(true)
	r.AllowChanges()
	for _, replica := range r.Replicas {
		r.After(replica.Stagger(c.Node.TickInterval), func() { s.start(replica) })
	}
	return s, nil
}

// Now returns the simulated time.
func (s *Session) Now() time.Duration { return s.run.World.Now() }

// After calls fn after d, in an event without a cause.
func (s *Session) After(d time.Duration, fn func()) {
	s.run.World.After(min(d, 2*maxDuration), world.Client, func() {
		s.run.World.SetCause(0)
		fn()
	})
}

// Advance runs all events that are due by until.
func (s *Session) Advance(until time.Duration) {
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
		if len(s.recorder.events) > maxRecordedEvents || r.World.Count() > cluster.MaxEvents {
			s.stopReason = "The run has reached the playground's event limit."
		}
	}
	if s.stopReason == "" && until >= maxDuration {
		s.stopReason = fmt.Sprintf("A run lasts %.0f simulated minutes.", maxDuration.Minutes())
	}
}

// Chunk returns the recording after its first skip events. The caller must not change it.
func (s *Session) Chunk(skip int) recording.Chunk {
	events := s.recorder.events
	return recording.Chunk{
		Until:       recording.TimeOf(s.Now()),
		Fingerprint: fmt.Sprintf("%016x", s.run.World.Fingerprint()),
		Verdict:     s.verdict(), Over: s.stopReason, Events: events[min(skip, len(events)):],
	}
}

// Record adds the caller's event to the recording.
func (s *Session) Record(e recording.Event) { s.recorder.record(e) }

// Await calls done once, for the next matching event. done must not change the run directly.
func (s *Session) Await(match func(*recording.Event) bool, done func()) {
	s.recorder.waiters = append(s.recorder.waiters, eventWaiter{match, done})
}

// Members returns the names of the members that were not removed.
func (s *Session) Members() (names []string) {
	for _, replica := range s.run.Present() {
		names = append(names, replica.Name)
	}
	return names
}

// Leader returns the leader with the highest term, or "".
func (s *Session) Leader() string {
	if l := s.run.Leader(); l != nil {
		return l.Name
	}
	return ""
}

// replica finds a member by its name.
func (s *Session) replica(name string) (*cluster.Replica, error) {
	for _, replica := range s.run.Replicas {
		if replica.Name == name {
			return replica, nil
		}
	}
	return nil, fmt.Errorf("unknown member %q: use one of %v", name, s.Members())
}
