package shadow

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A lease's TTL is proposed together with its first key. So a forced promotion or a backup knows
// the TTL of every key. If the source does not answer, the keys go first, and a poll brings their
// TTLs later: the source may be lost, and the shadow then has the only copy of those writes.

// goneTTL is the TTL of a lease that the source no longer has, while the deletion of its keys is
// still to come. If the source is lost first, they expire at once.
const goneTTL = 1

var markLeaseGone = mark.Rare("a shadow receives a key whose lease has already ended")

// newLeases returns the leases whose TTL a batch must bring, without TTLs. A lease without keys is
// among them, as its id may have been granted again. A staged piece has none: the piece that
// completes its revision brings them, since a poll may remove a lease that has no keys yet.
func (b *batcher) newLeases(v *statemachine.View, c *logentry.Changes) (leases []logentry.Lease) {
	if v.Format() < format.GuardedShadows {
		return nil // the entry could not carry them
	}
	for i := range c.List {
		if id := c.List[i].Lease; id != 0 {
			b.leaseIDs = append(b.leaseIDs, id)
		}
	}
	if c.More {
		return nil
	}
	slices.Sort(b.leaseIDs)
	for _, id := range slices.Compact(b.leaseIDs) {
		if known, _ := v.Lease(id); known.TTL <= goneTTL || !v.LeaseHasKeys(id) {
			leases = append(leases, logentry.Lease{ID: id})
		}
	}
	b.leaseIDs = b.leaseIDs[:0]
	return leases
}

var markTTLsMissed = mark.Rare("a shadow stores keys whose TTLs the source has not reported")

// addTTLs fetches the TTLs of a request's leases, and omits those that it cannot get. After a
// failure it asks no more until the source responds, or each waiting batch would await a timeout.
func (l *Leader) addTTLs(endpoint string, r *logentry.Follow, next func()) {
	omitUnknown := func() {
		markTTLsMissed.HitIf(len(r.Leases) > 0)
		r.Leases = slices.DeleteFunc(r.Leases, func(e logentry.Lease) bool { return e.TTL <= 0 })
		next()
	}
	if l.ttlsMissed {
		omitUnknown()
		return
	}
	l.fetchTTLs(endpoint, r.Leases, func(err error) {
		if err == nil {
			next()
			return
		}
		l.failOver(endpoint)
		l.ttlsMissed = true
		omitUnknown()
	})
}

// resumeTTLs is called when the source responds. It makes the poll for missed TTLs due.
func (l *Leader) resumeTTLs() {
	if l.ttlsMissed {
		l.ttlsMissed = false
		l.tasks[taskLeases].due = l.Now()
	}
}

// proposeChanges proposes a batch with its new leases. A TTL of 0 means that the lease has ended.
func (l *Leader) proposeChanges(r *logentry.Follow, done func(error)) {
	for i, lease := range r.Leases {
		markLeaseGone.HitIf(lease.TTL <= 0)
		r.Leases[i].TTL = max(goneTTL, lease.TTL)
	}
	l.propose(r, done)
}

// fillTTLs sets the TTLs of the leases that the snapshot has.
func (s *sourceSnapshot) fillTTLs(leases []logentry.Lease) {
	if s.ttls == nil {
		s.ttls = make(map[int64]int64, len(s.Leases))
		for _, lease := range s.Leases {
			s.ttls[lease.ID] = lease.TTL
		}
	}
	for i := range leases {
		leases[i].TTL = s.ttls[leases[i].ID]
	}
}
