package fault

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

type leaderChurn struct {
	*Injector
	session *client.Session // grants, revokes and compacts
}

func newLeaderChurn(in *Injector) actions {
	if hasOnlyLeaderChanges(in) {
		return actions{}
	}
	c := &leaderChurn{in, in.clients.AddSession("upheaval", client.SessionIDs+500)}
	return actions{inject: c.inject}
}

// inject causes leader changes in quick succession. Meanwhile clients renew, revoke and regrant
// leases, and compact. So such requests arrive just before, during and just after an election.
func (c *leaderChurn) inject(f *injection) bool {
	electionTimeout, delay := c.Setup.ElectionTimeout(), time.Duration(0)
	for range 1 + f.intn("more", 3) {
		c.Effects.After(delay, func() { c.disableLeader(f, electionTimeout) })
		for range 5 {
			c.Effects.After(delay+f.unnamedRNG().Duration(0, 3*electionTimeout), func() { c.sendLeaseRequests(f) })
		}
		delay += f.unnamedRNG().Duration(electionTimeout, 4*electionTimeout)
	}
	return true
}

// disableLeader restarts the leader, or pauses it long enough for an election.
func (c *leaderChurn) disableLeader(f *injection, electionTimeout time.Duration) {
	l := c.Leader()
	if l == nil || l.Host.Paused() {
		return
	}
	c.Story.Highlight("leader %s is taken down amid lease requests", l.Name)
	if f.unnamedRNG().Permille(300) {
		l.Restart(f.unnamedRNG().Permille(300))
		return
	}
	c.Effects.Pause(l.Host).For(f.unnamedRNG().Duration(electionTimeout, 3*electionTimeout))
}

// sendLeaseRequests sends a burst of lease requests from many clients.
func (c *leaderChurn) sendLeaseRequests(f *injection) {
	session := c.session
	for _, s := range c.clients.Sessions {
		if s.Keeping && f.unnamedRNG().Permille(700) {
			s.RenewOnce(s.Lease, func(*leases.TTLCall) {})
		}
	}
	switch {
	case session.Client.Op >= 0 || c.clients.HistoryFull():
	case f.unnamedRNG().Permille(200):
		session.Ask(&pb.CompactionRequest{Revision: max(1, session.Seen-f.unnamedRNG().Between(0, 5))}, func(int, bool) {})
	case session.Keeping && f.unnamedRNG().Permille(600):
		session.Revoke(func() {})
	default:
		session.Grant(&pb.LeaseGrantRequest{ID: 78, TTL: f.unnamedRNG().Between(1, 10)}, func(bool) {})
	}
}

var markFailedTwice = mark.Rare("a new leader fails just after it renews an inherited lease")

type secondFailure struct {
	*Injector
	session *client.Session // owns a lease with a long TTL
}

func newSecondFailures(in *Injector) actions {
	if hasOnlyLeaderChanges(in) {
		return actions{}
	}
	sf := &secondFailure{in, in.clients.AddSession("second failures", client.SessionIDs+700)}
	return actions{inject: sf.inject, begin: func(*activeKind) { sf.grantLongLease() }}
}

// inject crashes the leader, and then its successor soon after the election. In between, a lease is
// renewed for the last time. The successor has acknowledged that renewal, so it must hold, although
// it had no time for any other work.
func (sf *secondFailure) inject(f *injection) bool {
	l, powerLoss := sf.Leader(), f.boolean("power", 300)
	if l == nil || l.Host.Paused() {
		return false
	}
	sf.Story.Highlight("leader %s fails, and so will its successor", l.Name)
	l.Crash(powerLoss)
	rng := f.forkRNG("second failure")
	l.StartAfter(rng.Duration(50*ms, sec))
	sf.failSuccessor(rng, l, sf.World.Now()+6*sf.Setup.ElectionTimeout())
	return true
}

func (sf *secondFailure) grantLongLease() {
	s := sf.session
	sf.World.After(s.Rand.Duration(0, time.Second), world.Client, func() {
		if sf.clients.Ended() || sf.clients.HistoryFull() || s.Client.Op >= 0 {
			return
		}
		s.SwitchEndpoint()
		s.Grant(&pb.LeaseGrantRequest{TTL: s.Rand.Between(20, 40)}, func(ok bool) {
			s.Abandon()
			if !ok {
				sf.grantLongLease()
			}
		})
	})
}

// failSuccessor waits for a leader other than former, and crashes it.
func (sf *secondFailure) failSuccessor(rng *prng.Source, former *cluster.Replica, until time.Duration) {
	sf.Effects.After(5*time.Millisecond, func() {
		l, s := sf.Leader(), sf.session
		switch {
		case sf.World.Now() > until:
			return
		case l == nil || l == former || l.Host.Paused():
			sf.failSuccessor(rng, former, until)
			return
		}
		fail := func(wait time.Duration) {
			if !sf.Healed { // the response may arrive after the faults end
				sf.Effects.After(wait, func() { crash(l, false, ", like the leader before it") })
			}
		}
		if s.Lease == nil || s.Lease.Grant.Until == leases.Forever || s.Client.Op >= 0 {
			fail(rng.Duration(0, 100*time.Millisecond))
			return
		}
		s.Calls.At = l
		if rng.Permille(500) { // crash around the time of the response
			fail(rng.Duration(0, 40*time.Millisecond))
		}
		s.RenewOnce(s.Lease, func(answer *leases.TTLCall) {
			switch answer.Outcome {
			case observed.Succeeded:
				markFailedTwice.Hit()
			case observed.Rejected:
				sf.grantLongLease()
			}
			fail(rng.Duration(0, 300*time.Millisecond))
		})
	})
}
