package sim

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// stranger asks about leases that may be anybody's, or nobody's: it lists them, looks at them, renews them, several at a time. It asks for leases of all
// kinds, with ids that others have. It ends only those that it was granted itself, and such as nobody has.
type stranger struct {
	*session
	make *workload.Generator
	// about are its records of leases that it only asks about, by id; looked up, never ranged.
	about map[int64]*leases.Record
}

// addStrangers adds one to some of the runs.
func (r *Run) addStrangers() {
	if prng.New(r.setup.Seed, "strangers").Permille(500) {
		r.addStranger(0)
	}
}

func (r *Run) addStranger(i int) {
	name := fmt.Sprintf("stranger %d", i)
	s := &stranger{session: r.addSession(name, sessionIDs+300+i), about: make(map[int64]*leases.Record),
		make: workload.New(r.setup.Mix, r.world.Stream("requests "+name))}
	s.begin()
}

func (s *stranger) begin() {
	s.run.world.After(s.calls.chance.Duration(0, 3*time.Second), world.Client, func() {
		if s.run.ended() || s.run.full() {
			return
		}
		s.act()
	})
}

func (s *stranger) act() {
	c := s.calls.chance
	if c.Permille(300) {
		s.calls.move()
		s.client.at = s.calls.at
	}
	known := s.run.leaseIDs()
	switch c.Weighted([]int{4, 5, 4, 4, 2}) {
	case 0:
		s.list()
	case 1:
		s.lookAt(s.aboutLease(s.make.Lease(known)), c.Permille(700))
	case 2:
		rec := s.aboutLease(s.make.Lease(known))
		for range 1 + c.Intn(3) { // the last of them may overtake the first
			s.renewOnce(rec, func(*leases.Answer) {})
		}
	case 3:
		s.grant(s.make.LeaseGrant(known), func(ok bool) {
			switch {
			case !ok:
				s.lease = nil // another may have the id
			case c.Permille(500):
				s.abandon()
			}
			s.begin()
		})
		return
	case 4:
		if s.lease == nil || c.Permille(300) {
			s.lease = s.aboutLease(-c.Between(100, 200)) // nobody's
		}
		s.revoke(s.begin)
		return
	}
	s.begin()
}

// aboutLease is the record of what the stranger asks about a lease that is not its own.
func (s *stranger) aboutLease(id int64) *leases.Record {
	rec := s.about[id]
	if rec == nil {
		rec = &leases.Record{Client: s.client.id, ID: id, Grant: leases.Act{Outcome: linearizability.Refused}}
		s.about[id] = rec
		s.run.leases = append(s.run.leases, rec)
	}
	return rec
}

// leaseIDs are the ids of all leases that somebody was granted, in order.
func (r *Run) leaseIDs() (ids []int64) {
	for _, rec := range r.leases {
		if rec.Grant.Outcome == linearizability.Answered {
			ids = append(ids, rec.ID)
		}
	}
	return ids
}

// list asks for all leases.
func (s *stranger) list() {
	r, called := s.run, s.run.stamp()
	s.calls.visit(4*time.Second, &pb.LeaseLeasesRequest{}, func(p reply) {
		resp, ok := p.value.(*pb.LeaseLeasesResponse)
		if !ok {
			return
		}
		told := leases.List{Client: s.client.id, Call: called, Return: r.stamp(), Revision: resp.GetHeader().GetRevision()}
		for _, l := range resp.GetLeases() {
			told.IDs = append(told.IDs, l.GetID())
		}
		r.leaseLists = append(r.leaseLists, told)
	})
}
