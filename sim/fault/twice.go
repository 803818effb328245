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
	l.StartPlanned = true
	chance := f.course("second failure")
	r.After(chance.Duration(50*time.Millisecond, time.Second), func() { l.Start(false) })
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
	r.After(5*time.Millisecond, func() {
		l, s := r.Leader(), r.session
		switch {
		case r.Healed || r.World.Now() > until:
			return
		case l == nil || l == former || l.Host.Paused():
			r.awaitSuccessor(chance, former, until)
			return
		}
		res := l.Process
		fail := func(wait time.Duration) {
			r.After(wait, func() {
				if l.Process == res && !r.Healed {
					r.Story.Highlight("new leader %s fails too", l.Name)
					l.Crash(false)
					l.StartSoon()
				}
			})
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
