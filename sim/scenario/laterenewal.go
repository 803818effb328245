package scenario

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

var markLateRenewal = mark.New("a lease's deadline passes while its renewal waits for a quorum")

// LateRenewal renews a lease at the leader just before its deadline, while the leader's messages
// are lost until just after it. The lease must survive. The operation history cannot show this, as
// it does not record when a renewal reached the leader.
func LateRenewal(r *Run) {
	if !r.begin(len(r.Voters()) >= 2) {
		return
	}
	defer useFastNetwork(r)()
	if !awaitStableLeader(r) {
		return
	}
	l := r.Leader()
	leaders := r.Counts.Leaders
	rec := leaseAboutToExpire(r, l)
	if r.skipIf(rec == nil || r.Counts.Leaders != leaders, skips.NotReached) {
		return
	}
	r.Story.Highlight("lease %x is renewed at %s just before it expires", rec.ID, l.Name)
	dropping := true
	r.On.Sending.Add(func(m cluster.Message) bool { return dropping && m.From.Replica == l })
	sentAt := r.Now()
	rec.Renewals = append(rec.Renewals, leases.TTLCall{TimedCall: leases.TimedCall{
		SentAt: sentAt, Until: sentAt + int64(client.UnknownFor),
		Outcome: observed.Unknown}})
	renewed := func(ttl int64, err error) {
		markLateRenewal.HitIf(ttl > 0 && !dropping)
		if err == nil && ttl == 0 && r.Counts.Leaders == leaders {
			r.Failf("a lease does not expire while the leader holds its renewal",
				"lease %x has expired; its renewal reached %s in time, at %s",
				rec.ID, l.Name, observed.FormatTime(sentAt))
		}
	}
	member := l.Process.Member
	l.Host.Do(0, world.Request, func() { member.Renew(rec.ID, renewed) })
	r.sleep(r.Setup.Ticks(4))
	dropping = false
	Recover(r, "after a late renewal")
}

// leaseAboutToExpire grants a lease, and waits until two ticks before its deadline at the leader.
// It returns nil if the grant fails or its response is too late.
func leaseAboutToExpire(r *Run, leader *cluster.Replica) *leases.Record {
	s := r.Clients.AddSession("late renewer", client.SessionIDs+len(r.Clients.Sessions))
	s.Client.At = leader
	if !r.Clients.LogIn(s.Client) {
		return nil
	}
	answered := false
	s.Grant(&pb.LeaseGrantRequest{TTL: 5}, func(bool) {
		s.Abandon()
		answered = true
	})
	if !r.Advance(r.World.Now()+client.ServeWithin, func() bool { return answered }) {
		return nil
	}
	for r.Failure == nil && leader.Process != nil {
		deadlines := leader.Process.Member.LeaseDeadlines()
		i := slices.IndexFunc(deadlines, func(e lease.Deadline) bool { return e.ID == s.Lease.ID })
		if i < 0 {
			return nil
		}
		remaining := deadlines[i].At.Sub(leader.Host.Clock().Now())
		if remaining > r.Setup.Ticks(1)/2 && remaining <= r.Setup.Ticks(2) {
			return s.Lease
		}
		if remaining <= 0 {
			return nil
		}
		r.sleep(r.Setup.Ticks(1))
	}
	return nil
}
