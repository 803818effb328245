// Package shadow simulates a move: one cluster follows another, and is promoted, while both have
// faults and clients go to both.
//
// Each cluster is a run in a world of its own, with all checks of its steps. The two worlds go on
// in turns, a millisecond at a time, and whatever passes between them takes at least as long.
package shadow

import (
	"crypto/rand"
	"io"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// pair is the two clusters, and all that is between them.
type pair struct {
	first          *scenario.Run
	source, shadow *scenario.Run
	acting         *scenario.Run // whose world goes on just now
	chance         *prng.Source
	gate           *call.Gate

	// cut says that nothing passes from the shadow to the source; healed, that trouble is over.
	cut, healed bool
	// restAt is when clients begin to write less: a shadow with tiny entries may not keep up.
	restAt time.Duration
	// blind: one member of the source claims to be etcd 3.4. reckless: it is
	// compacted without regard to the shadow. doomed: it is lost, and the promotion is forced.
	blind, reckless, doomed bool
	lie                     lie
	// vanishes says that a stopped member of the source loses its address, as a pod does.
	vanishes bool
	// lag is how long an event may wait at the source before a watch tells of it.
	lag time.Duration

	truth
	history
	operator
	interruptions
}

const (
	quantum = time.Millisecond
	// troubleMost is for how long there are faults at most. movesWithin is the time that is left then.
	troubleMost, movesWithin = 40 * time.Second, 2 * time.Minute
)

// Move has some runs end with a move between two new clusters that are set up as theirs.
func Move(r *scenario.Run) {
	chance := r.World.Stream("shadow")
	if r.Failure != nil || !r.Setup.Moves {
		return
	}
	defer func(was io.Reader) { rand.Reader = was }(rand.Reader)
	p := &pair{first: r, chance: chance, blind: chance.Permille(200), reckless: chance.Permille(150),
		doomed: chance.Permille(150), lie: lie(chance.Weighted([]int{14, 2, 2, 1, 1}))}
	p.lag = []time.Duration{100 * time.Millisecond, 2 * time.Second}[chance.Intn(2)]
	p.vanishes = chance.Permille(250)
	p.gate = &call.Gate{Limits: call.DefaultLimits()}
	p.source, p.shadow = p.newRun(), p.newRun()
	defer p.source.Close()
	defer p.shadow.Close()
	p.acting = p.shadow
	p.shadow.On.Wiring.Add(func(m *cluster.Process, ports *node.Ports) {
		ports.Follow = &node.FollowPorts{Source: sourcePort{p, m}, Endpoints: p.endpoints(),
			Lane: m.Seat.Host.LaneApart("follow", time.Millisecond, 30*time.Millisecond)}
	})
	p.listen()
	verdict.SuccessorCluster.If(&r.Counts, true)
	verdict.Check("move").Pass(&r.Counts)
	p.live()
	p.report()
}

func (p *pair) newRun() *scenario.Run {
	s := p.first.Setup
	members := 1 + 2*p.chance.Weighted([]int{1, 3})
	s.Seed, s.Members, s.Drift = p.chance.Uint64(), members, make([]int64, members)
	s.Publishing, s.Ways, s.Asked, s.Backups = true, false, 0, false
	s.Faults = setup.Rates{}
	s.GrowTo = 0
	for _, name := range []string{"crash", "partition", "usurper", "pause", "blackout"} {
		if p.chance.Permille(400) {
			s.Faults[name] = p.chance.Duration(3*time.Second, 25*time.Second)
		}
	}
	if !p.reckless {
		s.Node.History = node.History{}
	}
	r := scenario.New(s, nil, p.first.Story.Telling)
	r.Without = p.first.Without
	return r
}

func (p *pair) live() {
	fault.StartFounders(p.source.Faults)
	p.source.Faults.Begin()
	p.startClients()
	// The source has a past when the shadow comes.
	p.advance(p.chance.Duration(0, 8*time.Second), nil)
	fault.StartFounders(p.shadow.Faults)
	p.shadow.Faults.Begin()
	p.cuts()
	p.startOperator()
	p.advance(p.chance.Duration(5*time.Second, troubleMost), p.over)
	p.healed, p.cut, p.restAt = true, false, p.now()+troubleMost/2
	for _, r := range []*scenario.Run{p.source, p.shadow} {
		r.Faults.Heal()
	}
	if !p.advance(movesWithin, p.over) {
		p.failf("a move comes to an end", "%v after the last fault the shadow stands at %+v",
			movesWithin, p.newest)
	}
}

// over says that the promoted cluster has served clients for a while, or that the shadow has
// stopped and left the source as it was.
func (p *pair) over() bool {
	const answersEnough = 40
	return p.afterwards >= answersEnough ||
		p.newest.Stopped != "" && (p.newest.Phase == statemachine.Copying ||
			p.newest.Phase == statemachine.Shadowing && !p.doomed)
}

// advance lets both worlds go on for a time, or until a condition holds, and says whether it does.
func (p *pair) advance(d time.Duration, cond func() bool) bool {
	for end := p.now() + d; p.now() < end && p.source.Failure == nil && p.shadow.Failure == nil; {
		if cond != nil && cond() {
			return true
		}
		until := p.now() + quantum
		for _, p.acting = range []*scenario.Run{p.source, p.shadow} {
			p.acting.Advance(until, nil)
		}
	}
	return false
}

func (p *pair) now() time.Duration { return p.acting.World.Now() }

// after has something happen outside both clusters.
func (p *pair) after(least, most time.Duration, f func()) {
	p.shadow.World.At(p.now()+max(quantum, p.chance.Duration(least, most)), world.Client, f)
}

// cuts breaks the way from the shadow to the source now and then.
func (p *pair) cuts() {
	p.after(2*time.Second, 30*time.Second, func() {
		p.cut = !p.healed
		p.after(100*time.Millisecond, 8*time.Second, func() {
			p.cut = false
			p.cuts()
		})
	})
}

func (p *pair) failf(promise, format string, args ...any) {
	if p.source.Failure == nil {
		p.shadow.Failf(promise, format, args...)
	}
}

// report tells the first run how the move went.
func (p *pair) report() {
	p.first.Story.Highlight("live migration between two more clusters, with their own faults")
	p.first.Counts.Moves++
	for i, r := range []*scenario.Run{p.source, p.shadow} {
		name := [...]string{"source", "shadow"}[i]
		p.first.World.Note(world.Judged, 0, r.World.Fingerprint(), 0)
		for _, l := range r.Story.Lines {
			p.first.Story.SayOf(l.Kind, "in the %s, at %.3fs, %s", name, l.At.Seconds(), l.Text)
		}
		if f := r.Failure; f != nil {
			p.first.Failf(f.Promise, "in a move, at %.3fs in the %s: %s", f.At.Seconds(), name, f.Story)
		}
	}
}
