// Package timeline shows a simulated run on one screen: its setup, a selection of its events, the
// checks, and the verdict. It only listens, so it does not change the run's fingerprint.
package timeline

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// class decides how an event competes for a row.
type class int

const (
	fault class = iota // also a member's reaction to one, or a membership change
	election
	milestone // always shown
	scenario  // the start of a scenario that follows the random faults
	detail    // after the random faults; mostly shown just before a failure
)

const electedFormat = "%s is elected leader"

type event struct {
	at     time.Duration
	class  class
	kind   string // equal for events that differ only in members and numbers
	text   string
	state              // after the event
	before []condition // of each replica, at the end of the previous step
}

// state is the cluster at a glance.
type state struct {
	leader       string // "-" if no running member considers itself the leader
	term, commit uint64
	up, members  int
	replicas     []condition
}

// Recorder collects the events of one run.
type Recorder struct {
	run      *client.Clients
	events   []event
	settled  int         // the events before this one have their state
	replicas []condition // at the end of the previous step

	term        uint64 // of the latest election
	part        string // the latest scenario
	recovery    int    // index of the latest recovery's event
	recoveries  int
	hashes      int // state hashes that members have reported
	beforeCrash world.Counts
}

// Record listens to a run whose members have not started yet.
func Record(run *client.Clients) *Recorder {
	r := &Recorder{run: run}
	run.Story.OnHighlight = r.highlight
	on := &run.On
	on.Stepped.Add(r.settle)
	on.Recovered.Add(r.recovered)
	on.RoleChanged.Add(r.roleChanged)
	on.Reconfigured.Add(r.reconfigured)
	on.Applied.Add(func(*cluster.Process, core.IndexedHash) { r.hashes++ })
	on.Installed.Add(func(p *cluster.Process, s core.IndexedHash) {
		r.add(fault, "%s catches up from a snapshot at index %d", p.Replica.Name, s.Index)
	})
	on.Damaged.Add(func(p *cluster.Process, file string, _ int64, repaired bool) {
		if repaired {
			r.add(fault, "%s repairs %s", p.Replica.Name, file)
		}
	})
	on.Failed.Add(func(p *cluster.Process, err error) {
		if !p.Replica.Removed {
			r.add(fault, "%s exits: %v", p.Replica.Name, err)
		}
	})
	on.Started.Add(func(p *cluster.Process) {
		if p.Replica.Starts > 1 {
			r.add(fault, "%s restarts", p.Replica.Name)
		}
	})
	on.Crashing.Add(func(*cluster.Replica) { r.beforeCrash = run.World.Counts })
	on.Crashed.Add(r.crashed)
	return r
}

// FaultsEnd marks the end of the random faults.
func (r *Recorder) FaultsEnd() {
	r.add(milestone, "-- random faults stop")
	r.settle()
}

func (r *Recorder) add(c class, format string, args ...any) {
	if r.run.Failure != nil {
		return
	}
	if r.run.Healed && (c == fault || c == election) {
		c = detail
	}
	rounded := slices.Clone(args)
	for i, arg := range rounded {
		if d, ok := arg.(time.Duration); ok {
			rounded[i] = duration(d)
		}
	}
	text := r.run.Named(fmt.Sprintf(format, rounded...))
	r.events = append(r.events, event{at: r.run.World.Now(), class: c, kind: format, text: text})
}

// settle gives new events their state. That waits for the end of the step, because a fault is
// announced before it takes effect.
func (r *Recorder) settle() {
	for ; r.settled < len(r.events); r.settled++ {
		r.events[r.settled].state = r.state()
		r.events[r.settled].before = r.replicas
	}
	r.replicas = r.conditions()
}

func (r *Recorder) state() state {
	now := state{leader: "-", term: r.term, commit: r.run.Checks.Next - 1, replicas: r.conditions()}
	for i, s := range r.run.Replicas {
		if now.replicas[i] == absent {
			continue
		}
		now.members++
		p := s.Process
		if now.replicas[i] != running {
			continue
		}
		now.up++
		if p.Role == core.Leader && p.Term == r.term {
			now.leader = s.Name
		}
	}
	return now
}

func (r *Recorder) highlight(format string, args ...any) {
	c := fault
	if r.run.Healed && r.run.Part != r.part {
		r.settle() // the previous scenario may have taken no step
		c = scenario
		r.part = r.run.Part
	}
	r.add(c, format, args...)
}

func (r *Recorder) roleChanged(p *cluster.Process, s core.RaftState) {
	if s.Role == core.Leader && p.Role != core.Leader {
		r.term = s.Term
		r.add(election, electedFormat, p.Replica.Name)
	}
}

func (r *Recorder) reconfigured(_ *cluster.Process, c cluster.Change) {
	if !c.Newest {
		return
	}
	for _, s := range r.run.Replicas {
		id := uint64(s.Peer.ID)
		added := s.Joins != nil && !c.Before.Has(id) && c.Now.Has(id)
		switch {
		case added && s.Learner:
			r.add(fault, "%s is added as a learner", s.Name)
		case added:
			r.add(fault, "%s is added as a voter", s.Name)
		case c.Before.Has(id) && !c.Now.Has(id):
			r.add(fault, "%s is removed from the cluster", s.Name)
		case slices.Contains(c.Before.Learners, id) && slices.Contains(c.Now.Voters, id):
			r.add(fault, "learner %s is promoted", s.Name)
		}
	}
}

// crashed adds the effect on unsynced writes to the event that announced the crash.
func (r *Recorder) crashed(s *cluster.Replica) {
	if r.settled == len(r.events) {
		return
	}
	now := &r.run.World.Counts
	effect := nonzero(fmt.Sprint(now.TornWrites-r.beforeCrash.TornWrites, " torn"),
		fmt.Sprint(now.LostWrites-r.beforeCrash.LostWrites, " lost"))
	e := &r.events[len(r.events)-1]
	text := e.text + " (unsynced writes: " + strings.Join(effect, ", ") + ")"
	if len(effect) > 0 && e.names(s.Name) && len(text) <= eventWidth {
		e.text = text
		e.kind += " with unsynced writes"
	}
}

// recovered keeps the first and the latest recovery as milestones.
func (r *Recorder) recovered() {
	if r.recoveries > 1 {
		r.events[r.recovery].class = detail
	}
	r.recoveries++
	r.recovery = len(r.events)
	r.add(milestone, "-- recovered: writes and reads succeed, replicas match")
	r.settle()
}
