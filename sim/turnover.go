package sim

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Members come and go in some runs: a steward (steward.go) adds, promotes and removes them. This file has the places for them. A new member is started once its addition
// is in the state of some member, a while later. A removed one goes on until it finds out by itself.

// pickTurnover draws how often the members change, in most runs. Most of those in which old copies
// are put back are left as they are: the two do not go together.
func (c *Setup) pickTurnover() {
	s, more := prng.New(c.Seed, "tides"), prng.New(c.Seed, "members life")
	if some, others := s.Permille(400), more.Permille(700) && c.Faults["old copy"] == 0; !some && !others {
		return
	}
	c.Turnover = s.Duration(time.Second, 12*time.Second)
	c.Node.HealthyAfter = s.Duration(1, 5*time.Second) / 4 // members seldom live for long
	c.Node.PromoteLearners = prng.New(c.Seed, "promotions").Permille(400)
	c.Limits.StrictReconfig, c.Limits.MaxLearners = s.Permille(600), 1+s.Intn(2)
	if d := prng.New(c.Seed, "damage to repair"); c.Faults["damage"] == 0 && d.Permille(400) {
		c.Faults["damage"] = d.Duration(5*time.Second, 30*time.Second)
	}
	c.Publishing = true // else no voter could be added after the first
	// An old copy may be of a time when its member was alone: it would lead at once. Raft can't bear that.
	delete(c.Faults, "old copy")
	// Clients look for those who vote now, and not for the first few. The one that lags must be a founder.
	c.Asked, c.Lag = 0, LagSetup{}
}

// turnover is what the run knows of its members' coming and going.
type turnover struct {
	run    *Run
	chance *prng.Source
	strays *prng.Source // which clients come to a learner
	// people are the members by the entry that changed them last.
	people []statemachine.MemberInfo
	named  int // members that were given a name
	// repairing draws who is repaired, and repairs counts them. heirs are the peer URLs of voters that were replaced.
	repairing *prng.Source
	repairs   int
	heirs     []string
}

// membershipState is what a seat is in its cluster.
type membershipState struct {
	joined  bool        // it was not there when the cluster was founded
	joins   []node.Peer // what it is told at each start
	learns  bool
	removed bool // by some member's state
	gone    bool // it has found out
	heir    bool // it took the place of a voter, and asks for a vote
}

func (r *Run) beginTurnover() {
	if r.setup.Turnover > 0 {
		r.allowTurnover()
		r.newSteward().rest()
	}
}

// allowTurnover has the run follow the members' coming and going from now on.
func (r *Run) allowTurnover() {
	if r.turnover == nil {
		r.setup.Publishing = true // as in pickTurnover: a plan may not say so
		stream := r.world.Stream
		r.turnover = &turnover{run: r, named: len(r.seats), chance: stream("turnover"),
			strays: stream("strays"), repairing: stream("repairs")}
	}
}

// Reconfigured implements node.Observer.
func (r *resident) Reconfigured(c node.Configuration) {
	var state replicas.Roster
	for _, m := range c.Members {
		if m.Learner {
			state.Learners = append(state.Learners, m.ID)
		} else {
			state.Voters = append(state.Voters, m.ID)
		}
	}
	run := r.seat.run
	before := run.checks.members.Now()
	newest, v := run.checks.members.Observe(uint64(r.seat.peer.ID), c.Index, state,
		replicas.Roster{Voters: slices.Sorted(slices.Values(c.Voters)), Learners: slices.Sorted(slices.Values(c.Learners))})
	run.failFor(v)
	run.failFor(run.checks.changes.Now(c.Index, state))
	for _, id := range slices.Concat(before.Voters, before.Learners) {
		// Only the removal of a live cluster: a new one begins without the old one's members.
		if newest && !state.Has(id) && r.applies.Index == c.Index && run.checks.format >= format.Departures {
			run.checks.steps.departing[id] = true
		}
	}
	if newest && run.turnover != nil {
		run.turnover.changed(c.Members)
	}
	if newest {
		run.ways.announced(c.Members)
	}
}

// changed gives new members a place, and takes notice of those who are members no more.
func (t *turnover) changed(members []statemachine.MemberInfo) {
	r := t.run
	t.people = members
	for _, s := range r.seats {
		at := slices.IndexFunc(members, func(m statemachine.MemberInfo) bool { return m.ID == uint64(s.peer.ID) })
		if at < 0 && !s.removed && (s.joined || len(members) >= r.setup.Members || r.checks.members.RemovedBy(uint64(s.peer.ID)) != 0) {
			s.removed = true
			r.counts.Removed++
			r.story.say("%s is removed", s.name)
			s.callSoon()
			r.keepValues()
		}
		s.learns = at >= 0 && members[at].Learner
	}
	for _, m := range members {
		if !slices.ContainsFunc(r.seats, func(s *seat) bool { return uint64(s.peer.ID) == m.ID }) {
			t.take(m, members)
		}
	}
	t.promoteHeirs()
}

// callSoon has a removed member call the others, until it has found out.
func (s *seat) callSoon() {
	s.run.world.After(time.Second, world.Fault, func() {
		if !s.gone {
			if s.now != nil && !s.host.Paused() {
				s.run.world.Net().Call(s.host)
			}
			s.callSoon()
		}
	})
}

// take makes a place for a new member, and starts it some time later.
func (t *turnover) take(m statemachine.MemberInfo, members []statemachine.MemberInfo) {
	r := t.run
	name := "m" + strconv.Itoa(t.named)
	t.named++
	s := r.newSeat(node.Peer{ID: port.MemberID(m.ID), Name: name, PeerURLs: m.PeerURLs}, t.chance.Between(-driftMost, driftMost))
	s.joined, s.learns = true, m.Learner
	for _, o := range members {
		if o.ID != m.ID {
			s.joins = append(s.joins, node.Peer{ID: port.MemberID(o.ID), Name: o.Name, PeerURLs: o.PeerURLs})
		}
	}
	r.counts.Added++
	if r.byHand {
		s.host.SetDrift(0)
		return
	}
	wait := t.chance.Duration(0, 300*time.Millisecond)
	if t.chance.Permille(400) && !r.healed {
		wait = t.chance.Duration(0, 10*time.Second)
	}
	r.story.say("%s is added, and starts in %v", name, wait)
	r.world.After(wait, world.Fault, func() { s.boot(false) })
}

// dismissed says whether a member may end like this: it was removed. It does not come back.
func (s *seat) dismissed(err error) bool {
	if !errors.Is(err, node.ErrRemoved) || !s.removed {
		return false
	}
	s.gone, s.absent = true, true
	return true
}

// forsaken says whether a removed member can't find out any more: all whom it knows are gone, too.
func (s *seat) forsaken() bool {
	if s.now == nil {
		return false
	}
	v := s.now.member.AcquireView()
	defer v.Release()
	for _, o := range s.run.seats {
		if _, known := v.Member(uint64(o.peer.ID)); known && !o.removed {
			return false
		}
	}
	return !slices.ContainsFunc(s.joins, func(p node.Peer) bool {
		return slices.ContainsFunc(s.run.seats, func(o *seat) bool { return o.peer.ID == p.ID && !o.removed })
	})
}

// open says whether clients are let in: to a new member they are once its own state says that it is one. Else its door is closed.
func (s *seat) open() bool {
	if s.twisted {
		return false
	}
	if !s.joined {
		return true
	}
	v := s.now.member.AcquireView()
	defer v.Release()
	_, member := v.Member(uint64(s.peer.ID))
	return member
}

// serves says whether the member takes streams: learners do not.
func (s *seat) serves() bool { return s.open() && !s.now.member.Status().Learner }

// deserted says whether clients stay away from the member, since it was removed. One that can't find out goes on, and never hears anything new. While there is trouble, clients go there, too.
func (s *seat) deserted() bool { return s.run.healed && s.removed }

// parted says whether every removed member has found out.
func (r *Run) parted() bool {
	for _, s := range r.seats {
		if s.removed && !s.gone && !s.forsaken() {
			return false
		}
	}
	return true
}

// promoted says whether no learner is left that the leader is to promote by itself.
func (r *Run) promoted() bool {
	return !r.setup.Node.PromoteLearners || !slices.ContainsFunc(r.present(), func(s *seat) bool { return s.learns })
}

// config is what a life of the member is told.
func (s *seat) config(c node.Config) node.Config {
	if s.joined {
		c.Bootstrap, c.Joins = nil, s.joins
	}
	return c
}

// withoutSome holds the members that a changed cluster has come to to the promise that any majority of them serves, whoever learns.
func (r *Run) withoutSome() {
	if r.turnover == nil || r.failure != nil {
		return
	}
	begun := func() bool {
		return !slices.ContainsFunc(r.voters(), func(s *seat) bool { return s.now == nil || s.now.member.Status().Applied == 0 })
	}
	if !r.advance(r.world.Now()+serveWithin, begun) { // the last one may have been added just now
		r.fail(&Failure{Promise: "liveness", Story: "a member that was added last does not begin: " + r.positions()})
		return
	}
	chance, voters := r.world.Stream("without some"), r.voters()
	down := chance.Intn((len(voters)-1)/2 + 1)
	chance.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	for _, s := range r.seats {
		if absent := s.learns && chance.Permille(500) || slices.Contains(voters[:down], s); absent && !s.removed {
			r.story.say("%s stays down", s.name)
			s.absent = true
			s.crash(chance.Permille(300))
		}
	}
	r.recovers("without some of the members that the cluster has come to")
	for _, s := range r.seats {
		s.absent = s.gone
	}
	r.bootAll()
	r.recovers("after these are back")
}
