package leases

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkGrant checks that a lease has the requested id, and the requested or the minimum TTL. An id
// that the server chose must be positive and never used before.
func (ch *checker) checkGrant(r *Record) *observed.Violation {
	if r.Request == nil || r.Grant.Outcome != observed.Succeeded {
		return nil
	}
	if want := max(r.Request.GetTTL(), ch.bounds.MinTTL); r.TTL != want {
		return observed.NewViolation("a lease is granted as asked", nil, "lease %x: requested TTL %d s, granted %d s, want %d s", r.ID, r.Request.GetTTL(), r.TTL, want)
	}
	if id := r.Request.GetID(); id != 0 && id != r.ID {
		return observed.NewViolation("a lease is granted as asked", nil, "lease %x was requested, but %x was granted", id, r.ID)
	} else if id != 0 {
		return nil
	}
	grants := 0
	for _, lt := range ch.lifetimes {
		if lt.id == r.ID && ch.committedLog.AppliedAt(lt.grantPos).Time <= r.Grant.Until {
			grants++
		}
	}
	if r.ID <= 0 || grants > 1 {
		return observed.NewViolation("a lease is granted as asked", nil, "the server chose the id %x, which %d leases have had", r.ID, grants)
	}
	return nil
}
