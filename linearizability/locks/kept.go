package locks

import (
	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
)

// checkKeysKept holds the promise that a place in a queue is taken away from nobody who has not given it up. It goes with its lease, or as a client unlocks or
// resigns, or as a call ends that was not granted. An outdated leader key, or the end of a former call, takes nothing away. Nor does a call that was told that its key had
// gone: it has nothing to give back.
func checkKeysKept(t *linearizability.Truth, q *queue, locks []*Record) *linearizability.Violation {
	for _, lt := range q.lifetimes {
		if lt.to == linearizability.Nowhere || t.Log()[lt.to-1].Request.GetLeaseRevoke() != nil {
			continue
		}
		released, deletedAt := false, t.When(lt.to-1)
		for _, l := range locks {
			if !l.mayHaveCreated(lt) || l.Call > deletedAt.Stamp {
				continue
			}
			switch l.Outcome {
			case linearizability.Answered:
				released = released || l.Until <= deletedAt.Time && lt.overlaps(t.Known(l.Call), t.Known(l.Return))
			case linearizability.Unknown:
				released = true // as it ends it gives its place back, at a time that nobody knows
			}
		}
		if !released {
			return linearizability.Broken("a place is kept", nil, "%q of revision %d was deleted in %s, and nobody had given it up", lt.key, lt.createRevision, t.At(lt.to-1)).
				About(lt.subject(t.Log()[lt.to-1].Index))
		}
	}
	return nil
}

// checkKeyLossReports holds the promise that a client is told that its place is gone only where that is so: its key has gone between call and answer.
func checkKeyLossReports(t *linearizability.Truth, q *queue, locks []*Record) *linearizability.Violation {
	for _, l := range locks {
		if l.Outcome != linearizability.Refused {
			continue
		}
		deleted := false
		for _, lt := range q.lifetimes {
			deleted = deleted || l.mayHaveCreated(lt) && lt.to > t.Known(l.Call) && lt.to <= t.Known(l.Return)
		}
		if !deleted {
			return linearizability.Broken("a place is kept", nil, "it was told that its key had gone, and that was not so:\n  %s", l).About(l.subject())
		}
	}
	return nil
}

// CheckPrompt holds locks and elections to what they owe in a calm time, within its bound. A call whose turn has come is answered, if its client still waits. The place
// of a client that waits no longer is given back, so that the queue moves on though the lease lives.
func CheckPrompt(t *linearizability.Truth, locks []*Record, calm linearizability.Calm) *linearizability.Violation {
	byName, names := groupByName(locks)
	for _, name := range names {
		q := buildQueue(t, []byte(name))
		for _, check := range []func(*linearizability.Truth, *queue, []*Record, linearizability.Calm) *linearizability.Violation{checkHandover, checkAbandonedKeysDeleted} {
			if v := check(t, q, byName[name], calm); v != nil {
				return v
			}
		}
	}
	return nil
}

func checkHandover(t *linearizability.Truth, q *queue, locks []*Record, calm linearizability.Calm) *linearizability.Violation {
	for _, own := range q.ownerships {
		ownerSince := t.When(own.from - 1).Time
		for _, l := range locks {
			deadline, ok := calm.Due(max(ownerSince, l.Asked))
			if !ok || l.Asked < calm.From || l.Lease == nil || l.Lease.ID != own.kv.GetLease() {
				continue
			}
			if l.Over > deadline && endTime(t, own.span) > deadline {
				return linearizability.Broken("a lock is handed on", nil, "it was its turn from %s on, and it was not told by %s:\n  %s%s",
					linearizability.Clock(ownerSince), linearizability.Clock(deadline), l, q.describe(t, t.KnownBy(l.Asked), t.KnownBy(deadline))).
					About(l.subject()).About(linearizability.Subject{Keys: []linearizability.Range{{Key: own.kv.GetKey()}}, From: uint64(ownerSince), Until: uint64(deadline)})
			}
		}
	}
	return nil
}

// checkAbandonedKeysDeleted judges places of which all is known: every call of the lease was made in the calm time. It leaves out the one case that nobody can decide: a call that
// ends as its turn comes may have been granted, and its client does not know.
func checkAbandonedKeysDeleted(t *linearizability.Truth, q *queue, locks []*Record, calm linearizability.Calm) *linearizability.Violation {
	for _, lt := range q.lifetimes {
		neededUntil, checkable := t.When(lt.from-1).Time, true
		for _, l := range locks {
			if !l.mayHaveCreated(lt) {
				continue
			}
			end := l.Over
			if l.Outcome == linearizability.Answered {
				end = l.Until
			} else {
				checkable = checkable && !q.wasOwner(lt.key, lt.createRevision, lt.from, t.KnownBy(l.Over))
			}
			neededUntil, checkable = max(neededUntil, end), checkable && l.Asked >= calm.From
		}
		if deadline, ok := calm.Due(min(neededUntil, leases.Forever-calm.Within)); ok && checkable && endTime(t, lt.span) > deadline {
			return linearizability.Broken("a place is given back", nil, "the key %q of revision %d is a place in a queue. From %s on no call waits for it or holds it. So it had to be removed, and was still there at %s",
				lt.key, lt.createRevision, linearizability.Clock(neededUntil), linearizability.Clock(deadline)).
				About(linearizability.Subject{Keys: []linearizability.Range{{Key: lt.key}}, Leases: []int64{lt.lease}, Revisions: []int64{lt.createRevision}, From: uint64(neededUntil), Until: uint64(deadline)})
		}
	}
	return nil
}

// endTime is the true time at which a span ends.
func endTime(t *linearizability.Truth, s span) int64 {
	if s.to == linearizability.Nowhere {
		return leases.Forever
	}
	return t.When(s.to - 1).Time
}
