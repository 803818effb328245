package actor

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world/prng"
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
func maybeAddLeaseProber(a *Actors) {
	if prng.New(a.Setup.Seed, "strangers").Permille(500) {
		addLeaseProber(a, 0)
	}
}

func addLeaseProber(a *Actors, i int) {
	name := fmt.Sprintf("stranger %d", i)
	prober := &leaseProber{Session: a.AddSession(name, client.SessionIDs+300+i), records: make(map[int64]*leases.Record),
		workload: workload.New(a.Setup.Mix, a.World.Stream("requests "+name))}
	prober.start()
}

func (p *leaseProber) start() {
	p.Run.Pause(p.Calls.Rand.Duration(0, 3*time.Second), func() {
		if p.Run.Ended() || p.Run.HistoryFull() {
			return
		}
		p.act()
	})
}

func (p *leaseProber) act() {
	c := p.Calls.Rand
	if c.Permille(300) {
		p.Calls.SwitchEndpoint()
		p.Client.At = p.Calls.At
	}
	known := p.Run.LeaseIDs()
	switch c.Weighted([]int{4, 5, 4, 4, 2}) {
	case 0:
		p.List()
	case 1:
		p.TimeToLiveOf(p.recordFor(p.workload.Lease(known)), c.Permille(700))
	case 2:
		rec := p.recordFor(p.workload.Lease(known))
		for range 1 + c.Intn(3) { // the renewals may be reordered
			p.RenewOnce(rec, func(*leases.TTLCall) {})
		}
	case 3:
		p.Grant(p.workload.LeaseGrant(known), func(ok bool) {
			switch {
			case !ok:
				p.Lease = nil // another client may own the id
			case c.Permille(500):
				p.Abandon()
			}
			p.start()
		})
		return
	case 4:
		if p.Lease == nil || c.Permille(300) {
			p.Lease = p.recordFor(-c.Between(100, 200)) // never granted
		}
		p.Revoke(p.start)
		return
	}
	p.start()
}

// recordFor returns the record of the prober's calls for a lease that it does not own.
func (p *leaseProber) recordFor(id int64) *leases.Record {
	rec := p.records[id]
	if rec == nil {
		rec = &leases.Record{Client: p.Client.ID, ID: id, Grant: leases.TimedCall{Outcome: observed.Rejected}}
		p.records[id] = rec
		p.Run.Leases = append(p.Run.Leases, rec)
	}
	return rec
}
