// Package leases holds the promises of leases: none ends before its time, and none lives on long after it.
package leases

import (
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability"
)

// Forever is the time of what does not happen in a run.
const Forever = math.MaxInt64

// Act is one request of a lease's holder, in true time (nanoseconds).
type Act struct {
	// Asked is when the client sent it.
	Asked int64
	// Until is when it was answered. Where the outcome is unknown it is the last moment at which the request can still take effect:
	// as long as a member may send it on, or a message may be under way; Forever if nobody can say.
	Until int64
	// Outcome: Answered with success; Refused where the answer was that there is no such lease. Requests that certainly did not reach a
	// member are left out, or have been asked Forever.
	Outcome linearizability.Outcome
	// Index and Position are a revocation's place in the log, from its answer; 0 if none came.
	Index    uint64
	Position uint32
}

// Record is a lease, as the client that holds it saw it. Requests that other clients made about the lease must be in some record with its ID, too.
type Record struct {
	Client int
	ID     int64 // 0 if the client does not know it: it was to be chosen for it, and no answer came
	TTL    int64 // seconds: as granted or, if no answer came, as asked
	Grant  Act
	Asked  *pb.LeaseGrantRequest // nil: the client did not ask for this lease, it only asks about it
	// Index and Position are the grant's place in the log, from its answer; 0 if none came.
	Index    uint64
	Position uint32
	Renewals []Answer
	Looks    []Answer // TimeToLive
	Revokes  []Act
}

// Answer is a renewal or a look at a lease, and the answer. Outcome is Refused for a renewal with TTL 0 and a look with TTL -1: there
// is no such lease.
type Answer struct {
	Act
	TTL       int64 // seconds, as granted: a renewal's TTL, a look's grantedTTL
	Remaining int64 // seconds; a look's TTL
	Revision  int64 // in the header
	// WithKeys: Keys are what a look that asked for them was told. Then there are stamps of the call and the answer.
	WithKeys     bool
	Keys         []string
	Call, Return uint64
}

// Bounds are what the promises about leases depend on. Times are nanoseconds; those that members measure are by their clocks.
type Bounds struct {
	// Drift is how much a member's clock may gain or lose, in microseconds a second.
	Drift int64
	// Tenures are the times in which there was a leader that could commit, in order, without overlap: one leader of one term in each.
	Tenures []Tenure
	// Begun are the times at which a new leader began to keep the leases' time, or at which a member went on whose clock had stood still, in order. Nil: nobody knows, and what
	// depends on it is not judged.
	Begun []int64
	// Led says when a leader last applied the entry with an index, 0 if none did. A leader whose disk is slow learns of a lease later than others.
	Led func(index uint64) int64
	// LeastTTL is the least TTL that is granted, in seconds.
	LeastTTL int64
	// Checkpoint is the interval in which a leader notes what is left of a lease.
	Checkpoint int64
	// Promotion is the most that a new leader adds to what is left of a lease: its longest election timeout.
	Promotion int64
	// Slack is the longest true time, within a tenure, from when the leader owes the log an entry (a lease's end, a checkpoint) until some member has
	// applied it. A tick goes by, then a commit, and a leader proposes only so many at a time.
	Slack int64
	// Now is the end of the run.
	Now int64
	// Expired, unless nil, is told of each expiry, and whether the check had a deadline for it.
	Expired func(hadDeadline bool)
}

// Tenure is a time [From, To) in which somebody leads, or holds.
type Tenure struct{ From, To int64 }

// Check holds leases to their promises: no lease ends early, no answer says otherwise, and every lease ends. When a lease ends, all its
// keys go with it, in the same revision. What is told of leases is so.
func Check(t *linearizability.Truth, records []*Record, lists []List, b Bounds) *linearizability.Violation {
	l := &checker{truth: t, bounds: b, recordsByID: make(map[int64][]*Record)}
	if v := l.scanLog(); v != nil {
		return v
	}
	for _, r := range records {
		l.recordsByID[r.ID] = append(l.recordsByID[r.ID], r)
	}
	for _, r := range records {
		for _, check := range []func(*Record) *linearizability.Violation{l.checkGrant, l.checkRenewals, l.checkTimeToLive, l.checkTTLDecreases} {
			if v := check(r); v != nil {
				return v
			}
		}
	}
	if v := l.checkReportedState(records, lists); v != nil {
		return v
	}
	for _, lt := range l.lifetimes {
		if v := l.checkNoEarlyExpiry(lt); v != nil {
			return v
		}
		if v := l.checkExpiresInTime(lt); v != nil {
			return v
		}
	}
	return nil
}

// lifetime is one life of a lease in the log: an id that was given can be given again when it is over.
type lifetime struct {
	id, ttl          int64
	grantPos, endPos int // places in the log
}

// checker is what the log says of leases, beside what clients saw of them.
type checker struct {
	truth       *linearizability.Truth
	lifetimes   []lifetime          // in the order of their grants
	recordsByID map[int64][]*Record // by id
	bounds      Bounds
}

// scanLog finds the lives in the log. It wants the keys of a lease to be gone once it has ended.
func (l *checker) scanLog() *linearizability.Violation {
	leaseOf, keyCount := make(map[string]int64), make(map[int64]int) // of the keys that are there; how many keys each lease holds
	for pos, a := range l.truth.Log() {
		for _, e := range l.truth.ChangesOf(pos) {
			key := string(e.GetKv().GetKey())
			if oldLease, exists := leaseOf[key]; exists {
				keyCount[oldLease]--
				delete(leaseOf, key)
			}
			if e.GetType() == mvccpb.Event_PUT {
				leaseOf[key] = e.GetKv().GetLease()
				keyCount[e.GetKv().GetLease()]++
			}
		}
		grant, revoke := a.Request.GetLeaseGrant(), a.Request.GetLeaseRevoke()
		switch {
		case l.truth.Answer(pos) == nil:
		case grant != nil:
			l.lifetimes = append(l.lifetimes, lifetime{id: grant.GetID(), ttl: grant.GetTTL(), grantPos: pos, endPos: linearizability.Nowhere})
		case revoke != nil:
			l.recordEnd(pos, revoke.GetID())
			if n := keyCount[revoke.GetID()]; n > 0 {
				return linearizability.Broken("a lease takes its keys with it", nil, "lease %x ended in %s, but still holds %d keys",
					revoke.GetID(), l.truth.At(pos), n).About(linearizability.Subject{Leases: []int64{revoke.GetID()}, Entries: []uint64{a.Index}})
			}
		}
	}
	return nil
}

func (l *checker) recordEnd(pos int, id int64) {
	for i := len(l.lifetimes) - 1; i >= 0; i-- {
		if l.lifetimes[i].id == id {
			l.lifetimes[i].endPos = pos
			return
		}
	}
}

// endTime is when a life was first seen to be over.
func (l *checker) endTime(lt lifetime) int64 {
	if lt.endPos == linearizability.Nowhere {
		return Forever
	}
	return l.truth.When(lt.endPos).Time
}

// mayBeRevoked says whether a client may have ended this life of a lease, which ended at a time.
func (l *checker) mayBeRevoked(lt lifetime, by int64) bool {
	for _, r := range l.recordsByID[lt.id] {
		for _, a := range r.Revokes {
			revokedOther := a.Index > 0 && lt.endPos != linearizability.Nowhere && !l.isAt(lt.endPos, a.Index, a.Position)
			if a.Outcome != linearizability.Refused && !revokedOther && a.Asked <= by && by <= a.Until {
				return true
			}
		}
	}
	return false
}

// isAt says whether a place in the log is the one that an answer named.
func (l *checker) isAt(pos int, index uint64, position uint32) bool {
	at := &l.truth.Log()[pos]
	return at.Index == index && at.Position == position
}

// maxTTL bounds TTLs in seconds, some years, so that no sum overflows.
const maxTTL = 100_000_000

// AtLeast is the least true time in which any member's clock shows that a number of seconds has passed.
func (b *Bounds) AtLeast(seconds int64) int64 {
	return min(seconds, maxTTL) * (1_000_000 - b.Drift) * 1000
}

// maxTrueDuration is the longest true time in which a member's clock shows d nanoseconds.
func (b *Bounds) maxTrueDuration(d int64) int64 {
	slowestRate := 1_000_000 - b.Drift
	return d/slowestRate*1_000_000 + (d%slowestRate*1_000_000+slowestRate-1)/slowestRate
}

// violation is the violation of a promise by one life of a lease.
func (l *checker) violation(lt lifetime, invariant, format string, args ...any) *linearizability.Violation {
	end := min(l.endTime(lt), l.bounds.Now)
	return linearizability.Broken(invariant, nil, "%s: %s", l.describe(lt), fmt.Sprintf(format, args...)).
		About(subject(lt.id, l.truth.When(lt.grantPos).Time, end))
}

// subject is what is wrong with a lease between two times.
func subject(id, from, until int64) linearizability.Subject {
	return linearizability.Subject{Leases: []int64{id}, From: uint64(from), Until: uint64(until)}
}

func (l *checker) describe(lt lifetime) string {
	end := "is still there"
	if lt.endPos != linearizability.Nowhere {
		end = "ended in " + l.truth.At(lt.endPos)
	}
	return fmt.Sprintf("lease %x of %d s, granted in %s, %s", lt.id, lt.ttl, l.truth.At(lt.grantPos), end)
}
