// Package locks checks locks and elections. Both are a queue of keys under a name, and the oldest
// key is the owner. Its checks keep no state between calls.
package locks

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/observed"
)

// Record is one Lock call, and its client's use of the lock.
type Record struct {
	Client int
	Name   []byte
	// Lease is the client's lease. If the service creates it, its ID is 0 until the response, its
	// Grant is timed from the call, and its TTL is the service's.
	Lease *leases.Record

	Call, Return uint64 // stamps
	// SentAt is the true time of the call. EndedAt is when the client got a response or stopped
	// waiting, or leases.Forever if it still waits.
	SentAt, EndedAt int64
	// Outcome is Refused if the response reported the key as lost. It is Unknown without a
	// response, or after another error.
	Outcome  observed.Outcome
	Key      []byte // from the response
	Revision int64  // the key's create revision, for fencing; 0 if not learned

	From  int64 // true time of the response
	Until int64 // true time of the release, before calling Unlock; or leases.Forever
}

// Check checks mutual exclusion, fencing, and that every queue key was requested. The records must
// include all calls, even those without a response. No other keys may be under a lock's name, and
// clients may use its keys only in transaction compares.
func Check(
	t *observed.CommittedLog, locks []*Record, b leases.Bounds,
) *observed.Violation {
	byName, names := groupByName(locks)
	fences := findFences(t)
	for _, name := range names {
		q := buildQueue(t, []byte(name))
		for _, check := range []func() *observed.Violation{
			func() *observed.Violation { return checkGrantOrder(t, q, byName[name]) },
			func() *observed.Violation { return checkMutualExclusion(byName[name], b) },
			func() *observed.Violation { return checkKeysRequested(t, q, locks) },
			func() *observed.Violation { return checkFencing(t, fences, name) },
			func() *observed.Violation { return checkKeysKept(t, q, byName[name]) },
			func() *observed.Violation { return checkKeyLossReports(t, q, byName[name]) },
		} {
			if v := check(); v != nil {
				return v
			}
		}
	}
	return nil
}

// groupByName groups calls by lock, and lists the locks in order of their first call.
func groupByName(locks []*Record) (byName map[string][]*Record, names []string) {
	byName = make(map[string][]*Record)
	for _, l := range locks {
		if byName[string(l.Name)] == nil {
			names = append(names, string(l.Name))
		}
		byName[string(l.Name)] = append(byName[string(l.Name)], l)
	}
	return byName, names
}

// checkMutualExclusion checks that the heldIntervals of different keys do not overlap.
func checkMutualExclusion(locks []*Record, b leases.Bounds) *observed.Violation {
	held := make([]leases.Tenure, len(locks))
	for i, l := range locks {
		held[i] = l.heldInterval(b)
		for j, other := range locks[:i] {
			from, to := max(held[i].From, held[j].From), min(held[i].To, held[j].To)
			if from < to && !bytes.Equal(l.Key, other.Key) {
				return observed.NewViolation("one holder of a lock", nil, "between %s and %s there are two holders:\n  %s\n  %s", observed.FormatTime(from), observed.FormatTime(to), other, l).
					WithSubject(other.subject()).WithSubject(l.subject())
			}
		}
	}
	return nil
}

// heldInterval returns when a client may assume that it holds the lock. The interval begins with
// the response. It ends when the client releases the lock, requests the lease's revocation or
// learns of its loss, or when the lease may have expired. The TTL counts from the request of the
// last renewal that was acknowledged in time.
func (r *Record) heldInterval(b leases.Bounds) leases.Tenure {
	if r.Outcome != observed.Succeeded || r.Lease == nil {
		return leases.Tenure{}
	}
	acks := []leases.TimedCall{r.Lease.Grant}
	for _, a := range r.Lease.Renewals {
		if a.Outcome == observed.Succeeded {
			acks = append(acks, a.TimedCall)
		}
	}
	slices.SortStableFunc(acks, func(x, y leases.TimedCall) int { return cmp.Compare(x.Until, y.Until) })
	validUntil := int64(0)
	for i, a := range acks {
		if i == 0 || a.Until < validUntil {
			validUntil = max(validUntil, a.SentAt+b.MinTrueDuration(r.Lease.TTL))
		}
	}
	to := min(r.Until, validUntil)
	for _, a := range r.Lease.Revokes {
		to = min(to, a.SentAt)
	}
	for _, a := range r.Lease.Renewals {
		if a.Outcome == observed.Rejected {
			to = min(to, a.Until)
		}
	}
	return leases.Tenure{From: r.From, To: to}
}

// checkGrantOrder checks that a granted key was the oldest in its queue at some time between call
// and response, and that the fencing revision is its own.
func checkGrantOrder(t *observed.CommittedLog, q *queue, locks []*Record) *observed.Violation {
	for _, l := range locks {
		if l.Outcome == observed.Succeeded && !q.wasOwner(l.Key, l.Revision, t.AppliedByStamp(l.Call), t.AppliedByStamp(l.Return)) {
			return observed.NewViolation("a lock is granted in turn", nil, "its key was never the oldest between call and response:\n  %s%s", l, q.describe(t, t.AppliedByStamp(l.Call), t.AppliedByStamp(l.Return))).
				WithSubject(l.subject())
		}
	}
	return nil
}

// checkKeysRequested checks that some call accounts for each queue key.
func checkKeysRequested(t *observed.CommittedLog, q *queue, locks []*Record) *observed.Violation {
	for _, lt := range q.lifetimes {
		pos := lt.from - 1
		if !slices.ContainsFunc(locks, func(l *Record) bool { return l.Call < t.AppliedAt(pos).Stamp && l.mayHaveCreated(lt) }) {
			return observed.NewViolation("a lock is granted in turn", nil, "no call accounts for the key %q in %s", lt.key, t.FormatPosition(pos)).
				WithSubject(lt.subject(t.Log()[pos].Index))
		}
	}
	return nil
}

// mayHaveCreated reports whether the call may have created a key.
func (r *Record) mayHaveCreated(lt keyLifetime) bool {
	key, hasPrefix := bytes.CutPrefix(lt.key, append(bytes.Clone(r.Name), '/'))
	if r.Lease == nil || r.Lease.ID == 0 {
		return hasPrefix // the lease that the service created is unknown
	}
	return hasPrefix && lt.lease == r.Lease.ID && string(key) == strconv.FormatInt(r.Lease.ID, 16)
}

// checkFencing checks that once a holder's fenced transaction succeeds, none of an earlier holder
// does. A fenced transaction compares the create revision of its lock key.
func checkFencing(t *observed.CommittedLog, fences []fence, name string) *observed.Violation {
	var last *fence
	for i := range fences {
		f := &fences[i]
		if !isQueueKey(f.key, []byte(name)) {
			continue
		}
		if last != nil && f.createRevision < last.createRevision {
			return observed.NewViolation("fencing", nil, "the holder of revision %d (%q) writes in %s, after that of %d (%q) in %s",
				f.createRevision, f.key, t.FormatPosition(f.pos), last.createRevision, last.key, t.FormatPosition(last.pos)).
				WithSubject(observed.Subject{Keys: []observed.Range{{Key: f.key}, {Key: last.key}}, Entries: []uint64{t.Log()[f.pos].Index, t.Log()[last.pos].Index}})
		}
		last = f
	}
	return nil
}

func (r *Record) String() string {
	text := fmt.Sprintf("client %d requested lock %s at %s", r.Client, r.Name, observed.FormatTime(r.Call))
	if r.Outcome != observed.Succeeded {
		return text + ", and has not acquired it"
	}
	text += fmt.Sprintf(", and acquired it at %s with the key %s", observed.FormatTime(r.Return), r.Key)
	if r.Revision != 0 {
		text += fmt.Sprintf(" of revision %d", r.Revision)
	}
	if r.Until < leases.Forever {
		text += ". It released it at " + observed.FormatTime(r.Until)
	}
	return text
}

func (r *Record) subject() observed.Subject {
	s := observed.Subject{Clients: []int{r.Client}, From: r.Call}
	if r.Until < leases.Forever {
		s.Until = uint64(r.Until)
	}
	if r.Lease != nil {
		s.Leases = []int64{r.Lease.ID}
	}
	if len(r.Key) > 0 {
		s.Keys = []observed.Range{{Key: r.Key}}
	}
	return s
}
