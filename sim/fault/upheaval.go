package fault

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/sim/client"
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
	return actions{strike: u.upheavals, mend: func() { resumeAll(r) }}
}

// upheavals have leaders succeed each other quickly, and clients ask about leases all that time: each session that keeps a lease renews it again and again, a lease is
// ended and granted anew, and the history is compacted. So such requests come right before, while and right after a member is elected.
func (r *upheaval) upheavals(f *strike) bool {
	election, at := r.Setup.ElectionTimeout(), time.Duration(0)
	for range 1 + f.below("more", 3) {
		r.After(at, func() { r.overthrow(f, election) })
		for range 5 {
			r.World.After(at+f.rest().Duration(0, 3*election), world.Client, func() { r.clamour(f) })
		}
		at += f.rest().Duration(election, 4*election)
	}
	return true
}

// overthrow takes the leader away until there is time for an election.
func (r *upheaval) overthrow(f *strike, election time.Duration) {
	l := r.Leader()
	if r.Healed || l == nil || l.Host.Paused() {
		return
	}
	r.Story.Highlight("leader %s is taken down amid lease requests", l.Name)
	if f.rest().Permille(300) {
		l.Crash(f.rest().Permille(300))
		l.StartSoon()
		return
	}
	l.Host.Pause()
	epoch := l.Host.Epoch()
	r.After(f.rest().Duration(election, 3*election), func() { l.Resume(epoch) })
}

// clamour has many clients ask about their leases at once.
func (r *upheaval) clamour(f *strike) {
	if r.Healed {
		return
	}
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
