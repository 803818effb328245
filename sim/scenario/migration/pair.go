// Package migration simulates a migration: one cluster replicates another and is promoted, while
// both have faults and clients.
//
// Each cluster is a run in its own world, with all invariants checked. The worlds alternate on one
// goroutine, a millisecond at a time, and a message between them takes at least that long.
package migration

import (
	"crypto/rand"
	"io"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/shadow"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/logentry"
)

// pair is the two clusters, with their network, clients and operator.
type pair struct {
	parent         *scenario.Run
	source, shadow *scenario.Run
	current        *scenario.Run // the run whose world is advancing
	rng            *prng.Source
	admitter       *call.Admitter

	// partitioned blocks the shadow's calls to the source. healed is set once the faults end.
	partitioned, healed bool
	// slowDownAt is when clients begin to write less: a shadow with tiny entries may not keep up.
	slowDownAt time.Duration
	// With hasEtcd34, one member of the source claims to be etcd 3.4. With compactsAhead, the
	// source compacts regardless of the shadow. With sourceLost, the source is lost, and the
	// promotion is forced.
	hasEtcd34, compactsAhead, sourceLost bool
	sourceBug                            sourceBug
	// losesAddress makes a stopped member of the source lose its address, as a pod does.
	losesAddress bool
	// watchLag is how long the source may delay a watch event.
	watchLag time.Duration

	observed
	history
	operator
	interruptions
	splitHashes
	obstacles
}

const (
	quantum = time.Millisecond
	// maxFaultTime bounds the faults. The migration must finish within migrationTimeout after them.
	maxFaultTime, migrationTimeout = 40 * time.Second, 2 * time.Minute
)

// Migrate ends some runs with a migration between two new clusters with the same setup.
func Migrate(r *scenario.Run) {
	rng := r.World.Stream("shadow")
	if r.Failure != nil || !r.Setup.Migration {
		return
	}
	defer func(saved io.Reader) { rand.Reader = saved }(rand.Reader)
	p := &pair{parent: r, rng: rng, hasEtcd34: rng.Permille(200), compactsAhead: rng.Permille(150),
		sourceLost: rng.Permille(150), sourceBug: sourceBug(rng.Weighted([]int{14, 2, 2, 1, 1}))}
	p.watchLag = []time.Duration{100 * time.Millisecond, 2 * time.Second}[rng.Intn(2)]
	p.losesAddress = rng.Permille(250)
	p.splitsHashes = r.World.Stream("split hashes").Permille(500)
	p.drawObstacles(r.World.Stream("obstacles"))
	p.admitter = &call.Admitter{Limits: call.DefaultLimits()}
	p.source, p.shadow = p.newRun(), p.newRun()
	defer p.source.Close()
	defer p.shadow.Close()
	p.current = p.shadow
	p.shadow.On.Wiring.Add(func(m *cluster.Process, ports *node.Ports) {
		ports.Follow = &shadow.Config{Source: sourcePort{p, m}, Endpoints: p.endpoints(),
			Lane: m.Replica.Host.LaneApart("follow", time.Millisecond, 30*time.Millisecond)}
	})
	p.addChecks()
	skips.SuccessorCluster.If(&r.Counts, true)
	skips.Check("move").Pass(&r.Counts)
	p.run()
	p.report()
}

func (p *pair) newRun() *scenario.Run {
	s := p.parent.Setup
	members := 1 + 2*p.rng.Weighted([]int{1, 3})
	s.Seed = p.rng.Uint64()
	s.Members = members
	s.Drift = make([]int64, members)
	s.Publishing = true
	s.DialByAddress = false
	s.Asked = 0
	s.Backups = false
	s.Faults = setup.Rates{}
	s.GrowTo = 0
	for _, name := range []string{"crash", "partition", "usurper", "pause", "blackout"} {
		if p.rng.Permille(400) {
			s.Faults[name] = p.rng.Duration(3*time.Second, 25*time.Second)
		}
	}
	if !p.compactsAhead {
		s.Node.History = core.History{}
	}
	r := scenario.New(s, nil, p.parent.Story.Telling)
	r.Without = p.parent.Without
	return r
}

func (p *pair) run() {
	fault.StartInitialMembers(p.source.Faults)
	p.source.Faults.Begin()
	p.after(p.emptyFor, p.emptyFor, p.startClients)
	// The source usually has data when the shadow starts.
	p.advance(p.rng.Duration(0, 8*time.Second), nil)
	fault.StartInitialMembers(p.shadow.Faults)
	p.shadow.Faults.Begin()
	p.schedulePartition()
	p.startOperator()
	p.advance(p.rng.Duration(5*time.Second, maxFaultTime), p.finished)
	p.healed, p.partitioned, p.slowDownAt = true, false, p.now()+maxFaultTime/2
	for _, r := range []*scenario.Run{p.source, p.shadow} {
		r.Faults.Heal()
	}
	if !p.advance(migrationTimeout, p.finished) {
		p.failf("a move comes to an end", "%v after the last fault the shadow is at %+v",
			migrationTimeout, p.following)
	}
}

// finished reports whether the promoted cluster has served clients for a while, or the shadow has
// stopped and left the source unchanged.
func (p *pair) finished() bool {
	const minResponses = 40
	return p.promotedResponses >= minResponses ||
		p.following.Stopped != "" && (p.following.Phase == logentry.Copying ||
			p.following.Phase == logentry.Shadowing && !p.sourceLost)
}

// advance runs both worlds for d, or until cond holds, and reports whether it does.
func (p *pair) advance(d time.Duration, cond func() bool) bool {
	for end := p.now() + d; p.now() < end && p.source.Failure == nil && p.shadow.Failure == nil; {
		if cond != nil && cond() {
			return true
		}
		until := p.now() + quantum
		for _, p.current = range []*scenario.Run{p.source, p.shadow} {
			p.current.Advance(until, nil)
		}
	}
	return false
}

func (p *pair) now() time.Duration { return p.current.World.Now() }

// after schedules f outside both clusters, with a delay between lo and hi.
func (p *pair) after(lo, hi time.Duration, f func()) {
	p.shadow.World.At(p.now()+max(quantum, p.rng.Duration(lo, hi)), world.Client, f)
}

// schedulePartition repeatedly cuts the shadow off from the source.
func (p *pair) schedulePartition() {
	p.after(2*time.Second, 30*time.Second, func() {
		p.partitioned = !p.healed
		p.after(100*time.Millisecond, 8*time.Second, func() {
			p.partitioned = false
			p.schedulePartition()
		})
	})
}

func (p *pair) failf(invariant, format string, args ...any) {
	if p.source.Failure == nil {
		p.shadow.Failf(invariant, format, args...)
	}
}

// report passes the outcome to the parent run.
func (p *pair) report() {
	p.parent.Story.Highlight("live migration between two more clusters, with their own faults")
	p.parent.Counts.Migrations++
	for i, r := range []*scenario.Run{p.source, p.shadow} {
		name := [...]string{"source", "shadow"}[i]
		p.parent.World.Note(world.Judged, 0, r.World.Fingerprint(), 0)
		for _, l := range r.Story.Lines {
			p.parent.Story.SayOf(l.Kind, "in the %s, at %.3fs, %s", name, l.At.Seconds(), l.Text)
		}
		if f := r.Failure; f != nil {
			p.parent.Failf(f.Invariant, "in a migration, at %.3fs in the %s: %s", f.At.Seconds(), name, f.Message)
		}
	}
}
