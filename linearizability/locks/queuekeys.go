package locks

import (
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
)

// checkKeysKept checks that a queue key is deleted only with its lease, by an unlock or
// resignation, or when an ungranted call ends. A stale leader key or the end of an earlier call
// must delete nothing. Nor may a call that reported its key as lost.
func checkKeysKept(
	t *observed.CommittedLog, q *queue, locks []*Record,
) *observed.Violation {
	for _, lt := range q.lifetimes {
		if lt.to == observed.NoPosition || t.Log()[lt.to-1].Request.GetLeaseRevoke() != nil {
			continue
		}
		released, deletedAt := false, t.AppliedAt(lt.to-1)
		for _, l := range locks {
			if !l.mayHaveCreated(lt) || l.Call > deletedAt.Stamp {
				continue
			}
			switch l.Outcome {
			case observed.Succeeded:
				released = released || l.Until <= deletedAt.Time && lt.overlaps(t.AppliedByStamp(l.Call), t.AppliedByStamp(l.Return))
			case observed.Unknown:
				released = true // it deletes its key when it ends, at an unknown time
			}
		}
		if !released {
			return observed.NewViolation("a place is kept", nil, "%q of revision %d was deleted in %s, but no client had released it", lt.key, lt.createRevision, t.FormatPosition(lt.to-1)).
				WithSubject(lt.subject(t.Log()[lt.to-1].Index))
		}
	}
	return nil
}

// checkKeyLossReports checks that a call reports its key as lost only if the key was deleted
// between call and response.
func checkKeyLossReports(t *observed.CommittedLog, q *queue, locks []*Record) *observed.Violation {
	for _, l := range locks {
		if l.Outcome != observed.Rejected {
			continue
		}
		deleted := false
		for _, lt := range q.lifetimes {
			deleted = deleted || l.mayHaveCreated(lt) && lt.to > t.AppliedByStamp(l.Call) && lt.to <= t.AppliedByStamp(l.Return)
		}
		if !deleted {
			return observed.NewViolation("a place is kept", nil, "the call reported its key as lost, but no such key was deleted during the call:\n  %s", l).WithSubject(l.subject())
		}
	}
	return nil
}

// CheckLatency checks that locks and elections make progress within the bound of a fault-free
// period. A waiting call at the head of the queue gets its response. The key of a client that
// stopped waiting is deleted, so the queue advances although the lease lives.
func CheckLatency(t *observed.CommittedLog, locks []*Record, faultFree observed.FaultFreePeriod) *observed.Violation {
	byName, names := groupByName(locks)
	for _, name := range names {
		q := buildQueue(t, []byte(name))
		for _, check := range []func(*observed.CommittedLog, *queue, []*Record, observed.FaultFreePeriod) *observed.Violation{checkHandover, checkAbandonedKeysDeleted} {
			if v := check(t, q, byName[name], faultFree); v != nil {
				return v
			}
		}
	}
	return nil
}

func checkHandover(t *observed.CommittedLog, q *queue, locks []*Record, faultFree observed.FaultFreePeriod) *observed.Violation {
	for _, own := range q.ownerships {
		ownerSince := t.AppliedAt(own.from - 1).Time
		for _, l := range locks {
			deadline, ok := faultFree.Deadline(max(ownerSince, l.SentAt))
			if !ok || l.SentAt < faultFree.From || l.Lease == nil ||
				l.Lease.ID != own.kv.GetLease() {
				continue
			}
			if l.EndedAt > deadline && endTime(t, own.span) > deadline {
				return observed.NewViolation("a lock is handed on", nil, "the call headed the queue from %s on, but had no response by %s:\n  %s%s",
					observed.FormatTime(ownerSince), observed.FormatTime(deadline), l, q.describe(t, t.AppliedByTime(l.SentAt), t.AppliedByTime(deadline))).
					WithSubject(l.subject()).WithSubject(observed.Subject{Keys: []observed.Range{{Key: own.kv.GetKey()}}, From: uint64(ownerSince), Until: uint64(deadline)})
			}
		}
	}
	return nil
}

// checkAbandonedKeysDeleted checks only keys whose calls all began in the fault-free period. It
// skips one undecidable case: a call that ends as it reaches the head of the queue may be granted
// without its client knowing.
func checkAbandonedKeysDeleted(t *observed.CommittedLog, q *queue, locks []*Record, faultFree observed.FaultFreePeriod) *observed.Violation {
	for _, lt := range q.lifetimes {
		neededUntil, checkable := t.AppliedAt(lt.from-1).Time, true
		for _, l := range locks {
			if !l.mayHaveCreated(lt) {
				continue
			}
			end := l.EndedAt
			if l.Outcome == observed.Succeeded {
				end = l.Until
			} else {
				checkable = checkable && !q.wasOwner(lt.key, lt.createRevision, lt.from, t.AppliedByTime(l.EndedAt))
			}
			neededUntil, checkable = max(neededUntil, end), checkable && l.SentAt >= faultFree.From
		}
		if deadline, ok := faultFree.Deadline(min(neededUntil, leases.Forever-faultFree.MaxLatency)); ok && checkable && endTime(t, lt.span) > deadline {
			return observed.NewViolation("a place is given back", nil, "the queue key %q of revision %d has had no waiter or holder since %s, but still existed at %s",
				lt.key, lt.createRevision, observed.FormatTime(neededUntil), observed.FormatTime(deadline)).
				WithSubject(observed.Subject{Keys: []observed.Range{{Key: lt.key}}, Leases: []int64{lt.lease}, Revisions: []int64{lt.createRevision}, From: uint64(neededUntil), Until: uint64(deadline)})
		}
	}
	return nil
}

// endTime returns the true time at which a span ends.
func endTime(t *observed.CommittedLog, s span) int64 {
	if s.to == observed.NoPosition {
		return leases.Forever
	}
	return t.AppliedAt(s.to - 1).Time
}
