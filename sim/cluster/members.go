package cluster

import (
	"slices"
	"strconv"
	"time"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A new member starts some time after any member has applied its addition. A removed member runs
// until it learns of its removal.

// AddReplicas creates the replicas of the initial members, without starting them.
func (c *Cluster) AddReplicas() {
	for i, p := range c.Setup.Node.Bootstrap {
		c.newReplica(p, c.Setup.Drift[i])
	}
	c.World.Net().SetConditions(c.Setup.Fair)
	if c.Setup.NoticedEnds {
		c.World.Net().NotifyExits()
	}
}

func (c *Cluster) newReplica(p core.Peer, drift int64) *Replica {
	w := c.World
	s := &Replica{Cluster: c, Peer: p, Host: w.AddHost(p.ID, drift), Name: p.Name,
		startRNG: w.Stream("boots " + p.Name), idRNG: w.Stream("runs " + p.Name),
		crashRNG: w.Stream("fuses " + p.Name)}
	s.Flags = s.initialFlags()
	s.wallClock = wallClock{cluster: c, steps: []clockStep{{}}}
	c.Story.Tracer.Name(uint64(p.ID), p.Name)
	s.Host.Disk("wal").Tight(c.Setup.TightDisks)
	if c.Setup.Joined > 0 {
		s.Host.JoinTurns(c.Setup.Joined)
	}
	c.Replicas = append(c.Replicas, s)
	c.nameReplacer = nil
	notify(c.On.ReplicaAdded, s)
	for _, o := range c.Replicas {
		w.Net().SetConditionsOf(s.Host, o.Host, c.Setup.Fair)
		w.Net().SetConditionsOf(o.Host, s.Host, c.Setup.Fair)
	}
	return s
}

// AllowChanges makes the run track membership changes from now on.
func (c *Cluster) AllowChanges() {
	if c.changeRNG == nil {
		c.Setup.Publishing = true // otherwise no second voter could be added
		c.changeRNG = c.World.Stream("turnover")
		c.Members = c.latestMembers
	}
}

// MembersChange reports whether AllowChanges was called.
func (c *Cluster) MembersChange() bool { return c.changeRNG != nil }

// Change is a membership change, as one member applies it.
type Change struct {
	core.Configuration
	// Before is the newest membership known so far, and Now the result of this change.
	Before, Now replicas.Membership
	// Newest is set if no member has applied this change, or a later one, before.
	Newest bool
}

// Reconfigured implements core.Observer.
func (o observer) Reconfigured(config core.Configuration) {
	c := o.Replica.Cluster
	change := Change{Configuration: config, Before: c.Memberships.Current()}
	for _, m := range config.Members {
		if m.Votes() {
			change.Now.Voters = append(change.Now.Voters, m.ID)
		} else {
			change.Now.Learners = append(change.Now.Learners, m.ID)
		}
		if m.Pending {
			change.Now.Pending = append(change.Now.Pending, m.ID)
		}
	}
	raftRoster := replicas.Membership{
		Voters: slices.Sorted(
			slices.Values(config.Voters)), Learners: slices.Sorted(slices.Values(config.Learners)),
	}
	newest, v := c.Memberships.Observe(uint64(o.Replica.Peer.ID), config.Index, change.Now,
		raftRoster)
	c.Violated(v)
	change.Newest = newest
	if newest {
		c.latestMembers = config.Members
	}
	if newest && c.MembersChange() {
		c.syncReplicas(config.Members)
	}
	for _, m := range config.Members {
		if s := c.replicaOf(port.MemberID(m.ID)); newest && s != nil {
			s.Pending = m.Pending
			s.Admitted = m.Disk != 0
			s.listedURLs = m.PeerURLs
		}
	}
	notify2(c.On.Reconfigured, o.Process, change)
}

// syncReplicas creates replicas for new members, and marks removed ones.
func (c *Cluster) syncReplicas(members []logentry.MemberInfo) {
	c.Members = members
	for _, s := range c.Replicas {
		id := uint64(s.Peer.ID)
		i := slices.IndexFunc(members, func(m logentry.MemberInfo) bool { return m.ID == id })
		// The first entries add the initial members one by one.
		wasMember := s.Joins != nil || len(members) >= c.Setup.Members || c.Memberships.RemovedBy(id) != 0
		if i < 0 && !s.Removed && wasMember {
			s.Removed = true
			c.Counts.Removed++
			c.Story.Say("%s is removed", s.Name)
			s.scheduleDial()
			notify(c.On.Removed, s)
		}
		s.Learner = i >= 0 && members[i].Learner
	}
	for _, m := range members {
		if !slices.ContainsFunc(c.Replicas, func(s *Replica) bool { return uint64(s.Peer.ID) == m.ID }) {
			c.addMember(m)
		}
	}
}

// scheduleDial makes a removed member dial its peers every second, until it learns of its removal.
func (s *Replica) scheduleDial() {
	s.Cluster.After(time.Second, func() {
		if !s.Gone {
			if s.Process != nil && !s.Host.Paused() {
				s.Cluster.World.Net().Call(s.Host)
			}
			s.scheduleDial()
		}
	})
}

// addMember creates a replica for a new member, and schedules its start.
func (c *Cluster) addMember(m logentry.MemberInfo) {
	peer := core.Peer{
		ID:       port.MemberID(m.ID),
		Name:     "m" + strconv.Itoa(len(c.Replicas)),
		PeerURLs: m.PeerURLs,
	}
	s := c.newReplica(peer, c.changeRNG.Between(-setup.MaxDrift, setup.MaxDrift))
	s.Learner = m.Learner
	s.Flags.JoinExisting = true
	for _, o := range c.Members {
		if o.ID != m.ID {
			s.Joins = append(s.Joins,
				core.Peer{ID: port.MemberID(o.ID), Name: o.Name, PeerURLs: o.PeerURLs})
		}
	}
	c.Counts.Added++
	if c.Manual {
		s.Host.SetDrift(0)
		return
	}
	wait := c.changeRNG.Duration(0, 300*time.Millisecond)
	if c.changeRNG.Permille(400) && !c.Healed {
		wait = c.changeRNG.Duration(0, 10*time.Second)
	}
	c.Story.Say("%s is added, and starts in %v", s.Name, wait)
	c.After(wait, func() { s.Start(false) })
}
