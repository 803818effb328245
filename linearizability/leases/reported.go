package leases

import (
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// List is one LeaseLeases response.
type List struct {
	Client       int
	Call, Return uint64 // stamps
	Revision     int64  // in the header
	IDs          []int64
}

// claim is a response's statement about leases. It must hold in some state between call and
// response.
type claim struct {
	from, to int // state n follows the log's first n requests
	revision int64
	// orLater also allows states after the revision.
	orLater   bool
	holds     func(*leaseState) bool
	violation func() *observed.Violation
}

// leaseState is the leases of one state, and their keys.
type leaseState struct {
	keys       map[int64]map[string]bool // by lease
	leaseByKey map[string]int64          // only keys with a lease
}

// checkReportedState checks lease lists and attached keys. A list names exactly the leases that
// existed at some time between call and response, once each. The reported keys of a lease are
// exactly those attached to it then. The header's revision is of the same time.
func (ch *checker) checkReportedState(records []*Record, lists []List) *observed.Violation {
	var claims []*claim
	for _, list := range lists {
		ids := slices.Sorted(slices.Values(list.IDs))
		claims = append(claims, &claim{from: ch.committedLog.AppliedByStamp(list.Call), to: ch.committedLog.AppliedByStamp(list.Return), revision: list.Revision,
			holds: func(ls *leaseState) bool {
				return len(ids) == len(ls.keys) && slices.Equal(ids, slices.Sorted(maps.Keys(ls.keys)))
			},
			violation: func() *observed.Violation {
				return observed.NewViolation("all leases are listed", nil, "client %d received at %s, as of revision %d, the lease list %x; no state since %s matches it",
					list.Client, observed.FormatTime(list.Return), list.Revision, ids, observed.FormatTime(list.Call)).
					WithSubject(observed.Subject{Clients: []int{list.Client}, From: list.Call, Until: list.Return})
			}})
	}
	for _, r := range records {
		for _, a := range slices.Concat(r.Renewals, r.TimeToLives) {
			if a.Outcome == observed.Succeeded {
				claims = append(claims, ch.aliveClaim(r.ID, a))
			}
		}
		for _, a := range r.TimeToLives {
			if !a.WithKeys || a.Outcome != observed.Succeeded {
				continue
			}
			claims = append(claims, &claim{from: ch.committedLog.AppliedByStamp(a.Call), to: ch.committedLog.AppliedByStamp(a.Return), revision: a.Revision,
				holds: func(ls *leaseState) bool {
					attached, exists := ls.keys[r.ID]
					return exists && slices.Equal(slices.Sorted(maps.Keys(attached)), slices.Sorted(slices.Values(a.Keys)))
				},
				violation: func() *observed.Violation {
					return observed.NewViolation("a lease's keys are told", nil, "a response at %s, as of revision %d, reported that lease %x has the keys %q; no state since %s matches it",
						observed.FormatTime(a.Return), a.Revision, r.ID, a.Keys, observed.FormatTime(a.Call)).WithSubject(subject(r.ID, a.SentAt, a.Until))
				}})
		}
	}
	return ch.checkClaims(claims)
}

// aliveClaim returns the claim that a lease existed at the response's header revision, or later.
// Otherwise a client could find the lease's keys deleted at an older revision, and blame another
// client.
func (ch *checker) aliveClaim(id int64, a TTLCall) *claim {
	from := 0
	if pos := ch.committedLog.PositionOf(a.Revision); pos != observed.NoPosition {
		from = pos + 1
	}
	return &claim{from: from, to: ch.committedLog.AppliedByTime(a.Until), revision: a.Revision,
		orLater: true,
		holds:   func(ls *leaseState) bool { return ls.keys[id] != nil },
		violation: func() *observed.Violation {
			return observed.NewViolation("a lease that is said to live did so at the revision told", nil, "a response at %s, as of revision %d, reported lease %x alive; it had ended before that revision",
				observed.FormatTime(a.Until), a.Revision, id).WithSubject(subject(id, a.SentAt, a.Until))
		}}
}

// checkClaims finds a state for each claim, in one pass over the log.
func (ch *checker) checkClaims(claims []*claim) *observed.Violation {
	if len(claims) == 0 {
		return nil
	}
	slices.SortStableFunc(claims, func(a, b *claim) int { return a.from - b.from })
	ls := &leaseState{keys: make(map[int64]map[string]bool), leaseByKey: make(map[string]int64)}
	var active []*claim
	for state := 0; ; state++ {
		for len(claims) > 0 && claims[0].from == state {
			active, claims = append(active, claims[0]), claims[1:]
		}
		for i := 0; i < len(active); i++ {
			switch c := active[i]; {
			case (c.revision == ch.committedLog.RevisionOf(state) || c.orLater) && c.holds(ls):
				active = slices.Delete(active, i, i+1)
				i--
			case c.to <= state:
				return c.violation()
			}
		}
		if state == len(ch.committedLog.Log()) {
			return nil
		}
		ls.apply(ch.committedLog, state)
	}
}

// apply applies the request at pos.
func (ls *leaseState) apply(t *observed.CommittedLog, pos int) {
	request := t.Log()[pos].Request
	if t.Response(pos) == nil {
		return
	}
	if grant := request.GetLeaseGrant(); grant != nil {
		ls.keys[grant.GetID()] = make(map[string]bool)
	}
	for _, e := range t.EventsOf(pos) {
		key, lease := string(e.GetKv().GetKey()), e.GetKv().GetLease()
		delete(ls.keys[ls.leaseByKey[key]], key)
		delete(ls.leaseByKey, key)
		if e.GetType() == mvccpb.Event_PUT && lease != 0 {
			ls.keys[lease][key], ls.leaseByKey[key] = true, lease
		}
	}
	if revoke := request.GetLeaseRevoke(); revoke != nil {
		delete(ls.keys, revoke.GetID())
	}
}
