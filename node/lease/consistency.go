package lease

import (
	"fmt"

	"github.com/detcd/detcd/node/core"
)

// CheckConsistency compares the lease timers with the role and the replicated leases, after a turn.
func (l *Leader) CheckConsistency() error {
	leads := l.env.Role() == core.Leader && l.env.AppliedOwnTerm()
	view := l.env.Machine().Published()
	switch {
	case l.Active() != leads:
		return fmt.Errorf("it has lease timers: %v, but leads: %v", l.Active(), leads)
	case !leads:
		return nil
	case l.shadow != l.env.Machine().Phase().Follows():
		return fmt.Errorf("it has shadow=%v for leases in the phase %v",
			l.shadow, l.env.Machine().Phase())
	case l.shadow:
		return nil
	case l.Len() != view.LeaseCount():
		return fmt.Errorf("it has %d lease timers for %d leases", l.Len(), view.LeaseCount())
	}
	for s := range view.Leases {
		ttl, _, found := l.lessor.TimeToLive(0, s.ID)
		noted := l.lessor.CheckpointedTTL(s.ID) // it may include a checkpoint that is only proposed
		if !found || ttl != s.TTL || s.Remaining > 0 && (noted == 0 || noted > s.Remaining) {
			return fmt.Errorf("the timer of %+v has TTL %d and checkpoint %d", s, ttl, noted)
		}
	}
	return l.lessor.CheckConsistency()
}

// CheckConsistency checks that each lease is queued for expiry, no later than it is due. It is
// meant for the simulator.
func (l *Lessor) CheckConsistency() error {
	if len(l.expiries.items) != len(l.leases) {
		return fmt.Errorf("%d of %d leases are queued for expiry",
			len(l.expiries.items), len(l.leases))
	}
	for _, e := range l.expiries.items {
		if l.leases[e.id] != e || !e.expiring && e.expirySlot.due > e.expiry() {
			return fmt.Errorf("lease %x is not queued for its expiry", e.id)
		}
	}
	return nil
}
