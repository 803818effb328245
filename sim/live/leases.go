package live

import (
	"fmt"
	"maps"
	"slices"
)

// leaseTracker reports expired leases in the timeline. No call shows an expiry, yet it explains
// many failures.
type leaseTracker struct {
	owners map[int64]*Host
	// applied is the highest log index that a member has applied.
	applied uint64
}

func (t *leaseTracker) track(id int64, owner *Host) {
	if t.owners == nil {
		t.owners = map[int64]*Host{}
	}
	t.owners[id] = owner
}

// forget is for a lease that is revoked on purpose.
func (t *leaseTracker) forget(id int64) { delete(t.owners, id) }

// check looks for expired leases, if a member's state is the newest so far. That state has seen the
// grant of every tracked lease.
func (t *leaseTracker) check(se *server) {
	applied := se.Status().Applied
	if applied <= t.applied {
		return
	}
	t.applied = applied
	view := se.AcquireView()
	defer view.Release()
	if view.LeaseCount() >= len(t.owners) {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(t.owners)) {
		if _, exists := view.Lease(id); !exists {
			host := t.owners[id].name
			se.cluster.observe(Event{Kind: ExpiryEvent, Host: host,
				Text: fmt.Sprintf("lease %x of %s expires", id, host)})
			delete(t.owners, id)
		}
	}
}
