package lessor

import "fmt"

// CheckCopies checks that each lease is queued for expiry, no later than it is due. It is meant for
// the simulator.
func (l *Lessor) CheckCopies() error {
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
