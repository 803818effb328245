// Package locks holds the promises of locks and elections, which are one thing: whoever has the oldest key under a name holds it.
package locks

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
)

// Record is one call of Lock, and what its client made of the answer.
type Record struct {
	Client int
	Name   []byte
	// Lease is the client's. Where the service was to make one, its ID is 0 until the answer, its Grant was asked for with the call, and its TTL is
	// the service's.
	Lease *leases.Record

	Call, Return uint64 // stamps
	// Asked and Over are true times: of the call, and of when the client had an answer or waited no longer; leases.Forever: it still waits.
	Asked, Over int64
	// Outcome is Refused where the answer was that its key had gone. It is Unknown for a call without an answer, and for one that was refused for another reason.
	Outcome  linearizability.Outcome
	Key      []byte // answered
	Revision int64  // the key's create revision, as the client learned it to fence its writes with; 0: it did not

	From  int64 // true time of the answer
	Until int64 // true time at which the client gave the lock up, before it asked to unlock; leases.Forever: it did not
}

// Check holds locks to their promises: one holder at a time, fencing, and nothing in a lock's queue that nobody asked for. All calls must be in
// the records, answered or not. No other keys may lie under a lock's name. Clients do nothing with a lock's keys but compare them in
// transactions.
func Check(t *linearizability.Truth, locks []*Record, b leases.Bounds) *linearizability.Violation {
	byName, names := groupByName(locks)
	fences := findFences(t)
	for _, name := range names {
		q := buildQueue(t, []byte(name))
		for _, check := range []func() *linearizability.Violation{
			func() *linearizability.Violation { return checkGrantOrder(t, q, byName[name]) },
			func() *linearizability.Violation { return checkMutualExclusion(byName[name], b) },
			func() *linearizability.Violation { return checkKeysRequested(t, q, locks) },
			func() *linearizability.Violation { return checkFencing(t, fences, name) },
			func() *linearizability.Violation { return checkKeysKept(t, q, byName[name]) },
			func() *linearizability.Violation { return checkKeyLossReports(t, q, byName[name]) },
		} {
			if v := check(); v != nil {
				return v
			}
		}
	}
	return nil
}

// groupByName sorts calls by their lock, and lists the locks in the order of their first calls.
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

// checkMutualExclusion holds the promise of mutual exclusion: no two clients hold a lock at a time, if each takes itself for the holder only for as long as held
// says.
func checkMutualExclusion(locks []*Record, b leases.Bounds) *linearizability.Violation {
	held := make([]leases.Tenure, len(locks))
	for i, l := range locks {
		held[i] = l.heldInterval(b)
		for j, other := range locks[:i] {
			from, to := max(held[i].From, held[j].From), min(held[i].To, held[j].To)
			if from < to && !bytes.Equal(l.Key, other.Key) {
				return linearizability.Broken("one holder of a lock", nil, "between %s and %s there are two:\n  %s\n  %s", linearizability.Clock(from), linearizability.Clock(to), other, l).
					About(other.subject()).About(l.subject())
			}
		}
	}
	return nil
}

// heldInterval is the time in which a client may take itself for the holder. It begins with the answer. It ends when the client gives the lock up, asks to revoke
// the lease, hears that the lease is gone, or when the lease may have run out. The lease's time is counted from when the client asked for
// the last renewal that was acknowledged in time.
func (l *Record) heldInterval(b leases.Bounds) leases.Tenure {
	if l.Outcome != linearizability.Answered || l.Lease == nil {
		return leases.Tenure{}
	}
	acks := []leases.Act{l.Lease.Grant}
	for _, a := range l.Lease.Renewals {
		if a.Outcome == linearizability.Answered {
			acks = append(acks, a.Act)
		}
	}
	slices.SortStableFunc(acks, func(x, y leases.Act) int { return cmp.Compare(x.Until, y.Until) })
	validUntil := int64(0)
	for i, a := range acks {
		if i == 0 || a.Until < validUntil {
			validUntil = max(validUntil, a.Asked+b.AtLeast(l.Lease.TTL))
		}
	}
	to := min(l.Until, validUntil)
	for _, a := range l.Lease.Revokes {
		to = min(to, a.Asked)
	}
	for _, a := range l.Lease.Renewals {
		if a.Outcome == linearizability.Refused {
			to = min(to, a.Until)
		}
	}
	return leases.Tenure{From: l.From, To: to}
}

// checkGrantOrder holds the promise that a lock is granted to whoever is the oldest in its queue at some time between call and answer, and
// that the revision it fences with is its own.
func checkGrantOrder(t *linearizability.Truth, q *queue, locks []*Record) *linearizability.Violation {
	for _, l := range locks {
		if l.Outcome == linearizability.Answered && !q.wasOwner(l.Key, l.Revision, t.Known(l.Call), t.Known(l.Return)) {
			return linearizability.Broken("a lock is granted in turn", nil, "its key was not the oldest at any time between call and answer:\n  %s%s", l, q.describe(t, t.Known(l.Call), t.Known(l.Return))).
				About(l.subject())
		}
	}
	return nil
}

// checkKeysRequested wants a call behind every key in a lock's queue.
func checkKeysRequested(t *linearizability.Truth, q *queue, locks []*Record) *linearizability.Violation {
	for _, lt := range q.lifetimes {
		pos := lt.from - 1
		if !slices.ContainsFunc(locks, func(l *Record) bool { return l.Call < t.When(pos).Stamp && l.mayHaveCreated(lt) }) {
			return linearizability.Broken("a lock is granted in turn", nil, "nobody can have asked for %q in %s", lt.key, t.At(pos)).
				About(lt.subject(t.Log()[pos].Index))
		}
	}
	return nil
}

// mayHaveCreated says whether a call may have made a key.
func (l *Record) mayHaveCreated(lt keyLifetime) bool {
	key, hasPrefix := bytes.CutPrefix(lt.key, append(bytes.Clone(l.Name), '/'))
	if l.Lease == nil || l.Lease.ID == 0 {
		return hasPrefix // nobody knows which lease the service made
	}
	return hasPrefix && lt.lease == l.Lease.ID && string(key) == strconv.FormatInt(l.Lease.ID, 16)
}

// checkFencing holds the promise of fencing: once a transaction of one holder has gone through that compares its key's create revision, no such transaction of
// an earlier holder goes through.
func checkFencing(t *linearizability.Truth, fences []fence, name string) *linearizability.Violation {
	var last *fence
	for i := range fences {
		f := &fences[i]
		if !isQueueKey(f.key, []byte(name)) {
			continue
		}
		if last != nil && f.createRevision < last.createRevision {
			return linearizability.Broken("fencing", nil, "the holder of revision %d (%q) writes in %s, after that of %d (%q) in %s",
				f.createRevision, f.key, t.At(f.pos), last.createRevision, last.key, t.At(last.pos)).
				About(linearizability.Subject{Keys: []linearizability.Range{{Key: f.key}, {Key: last.key}}, Entries: []uint64{t.Log()[f.pos].Index, t.Log()[last.pos].Index}})
		}
		last = f
	}
	return nil
}

func (l *Record) String() string {
	text := fmt.Sprintf("client %d asked for %s at %s", l.Client, l.Name, linearizability.Clock(l.Call))
	if l.Outcome != linearizability.Answered {
		return text + ", and has not got it"
	}
	text += fmt.Sprintf(", and was told at %s that it has it, with the key %s", linearizability.Clock(l.Return), l.Key)
	if l.Revision != 0 {
		text += fmt.Sprintf(" of revision %d", l.Revision)
	}
	if l.Until < leases.Forever {
		text += ". It gave it up at " + linearizability.Clock(l.Until)
	}
	return text
}

// subject is what a violation by this call is about.
func (l *Record) subject() linearizability.Subject {
	s := linearizability.Subject{Clients: []int{l.Client}, From: l.Call}
	if l.Until < leases.Forever {
		s.Until = uint64(l.Until)
	}
	if l.Lease != nil {
		s.Leases = []int64{l.Lease.ID}
	}
	if len(l.Key) > 0 {
		s.Keys = []linearizability.Range{{Key: l.Key}}
	}
	return s
}
