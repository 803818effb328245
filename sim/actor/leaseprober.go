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

// leaseProber ("strangers" in plans) lists, queries and renews arbitrary leases, several at a time.
// It also requests leases with ids that may be taken. It revokes only its own leases and
// nonexistent ones.
type leaseProber struct {
	*client.Session
	workload *workload.Generator
	// records holds the leases that it only queries, by id. It is never iterated.
	records map[int64]*leases.Record
}

// maybeAddLeaseProber adds one to some runs.
func maybeAddLeaseProber(r *Actors) {
	if prng.New(r.Setup.Seed, "strangers").Permille(500) {
		addLeaseProber(r, 0)
	}
}

func addLeaseProber(r *Actors, i int) {
	name := fmt.Sprintf("stranger %d", i)
	s := &leaseProber{Session: r.AddSession(name, client.SessionIDs+300+i), records: make(map[int64]*leases.Record),
		workload: workload.New(r.Setup.Mix, r.World.Stream("requests "+name))}
	s.start()
}

func (s *leaseProber) start() {
	s.Run.World.After(s.Calls.Chance.Duration(0, 3*time.Second), world.Client, func() {
		if s.Run.Ended() || s.Run.HistoryFull() {
			return
		}
		s.act()
	})
}

func (s *leaseProber) act() {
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
		s.LookAt(s.recordFor(s.workload.Lease(known)), c.Permille(700))
	case 2:
		rec := s.recordFor(s.workload.Lease(known))
		for range 1 + c.Intn(3) { // the renewals may be reordered
			s.RenewOnce(rec, func(*leases.Answer) {})
		}
	case 3:
		s.Grant(s.workload.LeaseGrant(known), func(ok bool) {
			switch {
			case !ok:
				s.Lease = nil // another client may own the id
			case c.Permille(500):
				s.Abandon()
			}
			s.start()
		})
		return
	case 4:
		if s.Lease == nil || c.Permille(300) {
			s.Lease = s.recordFor(-c.Between(100, 200)) // never granted
		}
		s.Revoke(s.start)
		return
	}
	s.start()
}

// recordFor returns the record of the prober's calls for a lease that it does not own.
func (s *leaseProber) recordFor(id int64) *leases.Record {
	rec := s.records[id]
	if rec == nil {
		rec = &leases.Record{Client: s.Client.ID, ID: id, Grant: leases.Act{Outcome: linearizability.Refused}}
		s.records[id] = rec
		s.Run.Leases = append(s.Run.Leases, rec)
	}
	return rec
}
