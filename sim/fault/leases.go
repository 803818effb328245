package fault

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

type upheaval struct {
	*Injector
	session *client.Session // asks for leases in upheavals
}

func newUpheavals(r *Injector) actions {
	if deposes(r) {
		return actions{}
	}
	u := &upheaval{r, r.clients.AddSession("upheaval", client.SessionIDs+500)}
	return actions{strike: u.upheavals}
}

// upheavals have leaders succeed each other quickly, and clients ask about leases all that time: each session that keeps a lease renews it again and again, a lease is
// ended and granted anew, and the history is compacted. So such requests come right before, while and right after a member is elected.
func (r *upheaval) upheavals(f *strike) bool {
	election, at := r.Setup.ElectionTimeout(), time.Duration(0)
	for range 1 + f.below("more", 3) {
		r.Effects.After(at, func() { r.overthrow(f, election) })
		for range 5 {
			r.Effects.After(at+f.rest().Duration(0, 3*election), func() { r.clamour(f) })
		}
		at += f.rest().Duration(election, 4*election)
	}
	return true
}

// overthrow takes the leader away until there is time for an election.
func (r *upheaval) overthrow(f *strike, election time.Duration) {
	l := r.Leader()
	if l == nil || l.Host.Paused() {
		return
	}
	r.Story.Highlight("leader %s is taken down amid lease requests", l.Name)
	if f.rest().Permille(300) {
		l.Restart(f.rest().Permille(300))
		return
	}
	r.Effects.Pause(l.Host).For(f.rest().Duration(election, 3*election))
}

// clamour has many clients ask about their leases at once.
func (r *upheaval) clamour(f *strike) {
	own := r.session
	for _, s := range r.clients.Sessions {
		if s.Keeping && f.rest().Permille(700) {
			s.RenewOnce(s.Lease, func(*leases.Answer) {})
		}
	}
	switch {
	case own.Client.Op >= 0 || r.clients.HistoryFull():
	case f.rest().Permille(200):
		own.Ask("", &pb.CompactionRequest{Revision: max(1, own.Seen-f.rest().Between(0, 5))}, func(int, bool) {})
	case own.Keeping && f.rest().Permille(600):
		own.Revoke(func() {})
	default:
		own.Grant(&pb.LeaseGrantRequest{ID: 78, TTL: f.rest().Between(1, 10)}, func(bool) {})
	}
}

var markFailedTwice = mark.Rare("a leader fails right after it has renewed a lease that a former one had kept")

type secondFailure struct {
	*Injector
	session *client.Session // has a lease that lives for long
}

func newSecondFailures(r *Injector) actions {
	if deposes(r) {
		return actions{}
	}
	s := &secondFailure{r, r.clients.AddSession("second failures", client.SessionIDs+700)}
	return actions{strike: s.failsTwice, begin: func(*active) { s.grantForLong() }}
}

// failsTwice has a leader fail, and its successor as well, as soon as clients have noticed that there is
// one. What the second one has said counts all the same, though it had no time for anything else. So a
// lease is renewed in that time, and then no more.
func (r *secondFailure) failsTwice(f *strike) bool {
	l, power := r.Leader(), f.yes("power", 300)
	if l == nil || l.Host.Paused() {
		return false
	}
	r.Story.Highlight("leader %s fails, and so will its successor", l.Name)
	l.Crash(power)
	chance := f.course("second failure")
	l.StartAfter(chance.Duration(50*ms, sec))
	r.awaitSuccessor(chance, l, r.World.Now()+6*r.Setup.ElectionTimeout())
	return true
}

func (r *secondFailure) grantForLong() {
	s := r.session
	r.World.After(s.Chance.Duration(0, time.Second), world.Client, func() {
		if r.clients.Ended() || r.clients.HistoryFull() || s.Client.Op >= 0 {
			return
		}
		s.Move()
		s.Grant(&pb.LeaseGrantRequest{TTL: s.Chance.Between(20, 40)}, func(ok bool) {
			if s.Abandon(); !ok {
				r.grantForLong()
			}
		})
	})
}

// awaitSuccessor looks for another leader than that one, and has it fail.
func (r *secondFailure) awaitSuccessor(chance *prng.Source, former *cluster.Seat, until time.Duration) {
	r.Effects.After(5*time.Millisecond, func() {
		l, s := r.Leader(), r.session
		switch {
		case r.World.Now() > until:
			return
		case l == nil || l == former || l.Host.Paused():
			r.awaitSuccessor(chance, former, until)
			return
		}
		fail := func(wait time.Duration) {
			if !r.Healed { // the renewal may be answered after the faults
				r.Effects.After(wait, func() { crash(l, false, ", like the leader before it") })
			}
		}
		if s.Lease == nil || s.Lease.Grant.Until == leases.Forever || s.Client.Op >= 0 {
			fail(chance.Duration(0, 100*time.Millisecond))
			return
		}
		s.Calls.At = l
		if chance.Permille(500) { // the answer may be the last that it says
			fail(chance.Duration(0, 40*time.Millisecond))
		}
		s.RenewOnce(s.Lease, func(act *leases.Answer) {
			switch act.Outcome {
			case linearizability.Answered:
				markFailedTwice.Hit()
			case linearizability.Refused:
				r.grantForLong()
			}
			fail(chance.Duration(0, 300*time.Millisecond))
		})
	})
}
