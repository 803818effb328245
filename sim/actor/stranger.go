package actor

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// stranger asks about leases that may be anybody's, or nobody's: it lists them, looks at them, renews them, several at a time. It asks for leases of all
// kinds, with ids that others have. It ends only those that it was granted itself, and such as nobody has.
type stranger struct {
	*client.Session
	make *workload.Generator
	// about are its records of leases that it only asks about, by id; looked up, never ranged.
	about map[int64]*leases.Record
}

// addStrangers adds one to some of the runs.
func addStrangers(r *Actors) {
	if prng.New(r.Setup.Seed, "strangers").Permille(500) {
		addStranger(r, 0)
	}
}

func addStranger(r *Actors, i int) {
	name := fmt.Sprintf("stranger %d", i)
	s := &stranger{Session: r.AddSession(name, client.SessionIDs+300+i), about: make(map[int64]*leases.Record),
		make: workload.New(r.Setup.Mix, r.World.Stream("requests "+name))}
	s.begin()
}

func (s *stranger) begin() {
	s.Run.World.After(s.Calls.Chance.Duration(0, 3*time.Second), world.Client, func() {
		if s.Run.Ended() || s.Run.HistoryFull() {
			return
		}
		s.act()
	})
}

func (s *stranger) act() {
	c := s.Calls.Chance
	if c.Permille(300) {
		s.Calls.Move()
		s.Client.At = s.Calls.At
	}
	known := s.Run.LeaseIDs()
	switch c.Weighted([]int{4, 5, 4, 4, 2}) {
	case 0:
		s.List()
	case 1:
		s.LookAt(s.aboutLease(s.make.Lease(known)), c.Permille(700))
	case 2:
		rec := s.aboutLease(s.make.Lease(known))
		for range 1 + c.Intn(3) { // the last of them may overtake the first
			s.RenewOnce(rec, func(*leases.Answer) {})
		}
	case 3:
		s.Grant(s.make.LeaseGrant(known), func(ok bool) {
			switch {
			case !ok:
				s.Lease = nil // another may have the id
			case c.Permille(500):
				s.Abandon()
			}
			s.begin()
		})
		return
	case 4:
		if s.Lease == nil || c.Permille(300) {
			s.Lease = s.aboutLease(-c.Between(100, 200)) // nobody's
		}
		s.Revoke(s.begin)
		return
	}
	s.begin()
}

// aboutLease is the record of what the stranger asks about a lease that is not its own.
func (s *stranger) aboutLease(id int64) *leases.Record {
	rec := s.about[id]
	if rec == nil {
		rec = &leases.Record{Client: s.Client.ID, ID: id, Grant: leases.Act{Outcome: linearizability.Refused}}
		s.about[id] = rec
		s.Run.Leases = append(s.Run.Leases, rec)
	}
	return rec
}
