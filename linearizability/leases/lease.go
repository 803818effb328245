// Package leases checks that leases expire neither early nor much too late, and that responses
// about them are accurate. Its checks keep no state between calls.
package leases

import (
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// Forever is the time of an event that never happens in a run.
const Forever = math.MaxInt64

// TimedCall is one lease request, timed in true nanoseconds.
type TimedCall struct {
	// Request is when the client sent it.
	SentAt int64
	// Until is when the response arrived. If the outcome is unknown, it is the last time at which
	// the request may take effect, given forwarding and message delays; or Forever without such a
	// bound.
	Until int64
	// Outcome is Answered on success, and Refused if the lease was not found. Requests that
	// certainly reached no member are omitted, or have Request set to Forever.
	Outcome observed.Outcome
	// Index and Position are a revocation's log position from its response, or 0.
	Index    uint64
	Position uint32
}

// Record is a lease as its holder observed it. Other clients' requests about the lease must also be
// in some record with its ID.
type Record struct {
	Client  int
	ID      int64 // 0 if the server was to choose it, and no response came
	TTL     int64 // in seconds: as granted, or as requested if no response came
	Grant   TimedCall
	Request *pb.LeaseGrantRequest // the grant request; nil if the client only queries the lease
	// Index and Position are the grant's log position from its response, or 0.
	Index       uint64
	Position    uint32
	Renewals    []TTLCall
	TimeToLives []TTLCall // TimeToLive calls
	Revokes     []TimedCall
}

// TTLCall is a renewal or a TimeToLive call, with its response. Outcome is Refused if the lease was
// not found: TTL 0 for a renewal, -1 for TimeToLive.
type TTLCall struct {
	TimedCall
	TTL       int64 // in seconds: a renewal's TTL, or TimeToLive's grantedTTL
	Remaining int64 // in seconds: TimeToLive's TTL
	Revision  int64 // in the header
	// WithKeys is set if TimeToLive requested the keys. Then Keys and the stamps Call and Return
	// are set.
	WithKeys     bool
	Keys         []string
	Call, Return uint64
}

// Bounds are the parameters of the lease invariants. Times are in nanoseconds. Durations that
// members measure are by their own clocks.
type Bounds struct {
	// Drift is the maximum drift of a member's clock, in microseconds per second.
	Drift int64
	// Tenures are the periods with a leader that could commit, in order and without overlap. Each
	// has one leader and term.
	Tenures []Tenure
	// TimerStarts are the times, in order, at which a new leader started its lease timers, or a
	// member resumed after its clock had stopped. If nil, the checks that need them are skipped.
	TimerStarts []int64
	// LeaderAppliedAt returns when a leader last applied an entry, or 0. A leader with a slow disk
	// learns of a lease later than other members.
	LeaderAppliedAt func(index uint64) int64
	// MinTTL is the minimum granted TTL, in seconds.
	MinTTL int64
	// CheckpointInterval is the interval between lease checkpoints.
	CheckpointInterval int64
	// PromotionExtension is the most that a new leader adds to a remaining TTL: its longest
	// election timeout.
	PromotionExtension int64
	// Slack is the longest true time, within a tenure, from when an expiry or checkpoint is due
	// until some member applies it. It covers a tick, a commit, and the leader's limit on
	// proposals.
	Slack int64
	// Now is the end of the run.
	Now int64
	// OnExpiry, if set, is called for each expiry that had a deadline, and each late one without.
	OnExpiry func(hadDeadline bool)
}

// Tenure is a period [From, To) in which a leader leads, or a client holds a lock.
type Tenure struct{ From, To int64 }

// Check checks that no lease expires early, that every lease expires, and that responses about
// leases are accurate. A lease's keys must be deleted with it, in the same revision.
func Check(t *observed.CommittedLog, records []*Record, lists []List, b Bounds) *observed.Violation {
	ch := &checker{committedLog: t, bounds: b, recordsByID: make(map[int64][]*Record)}
	if v := ch.scanLog(); v != nil {
		return v
	}
	for _, r := range records {
		ch.recordsByID[r.ID] = append(ch.recordsByID[r.ID], r)
	}
	for _, r := range records {
		for _, check := range []func(*Record) *observed.Violation{ch.checkGrant, ch.checkRenewals, ch.checkTimeToLive, ch.checkTTLDecreases} {
			if v := check(r); v != nil {
				return v
			}
		}
	}
	if v := ch.checkReportedState(records, lists); v != nil {
		return v
	}
	for _, lt := range ch.lifetimes {
		if v := ch.checkNoEarlyExpiry(lt); v != nil {
			return v
		}
		if v := ch.checkExpiresInTime(lt); v != nil {
			return v
		}
	}
	return nil
}

// lifetime is a lease from its grant to its revocation. The id may be reused afterwards.
type lifetime struct {
	id, ttl          int64
	grantPos, endPos int // log positions
}

// checker holds the log's leases, and the clients' records of them.
type checker struct {
	committedLog *observed.CommittedLog
	lifetimes    []lifetime // in grant order
	recordsByID  map[int64][]*Record
	bounds       Bounds
}

// scanLog collects the lifetimes, and checks that a revoked lease has no keys left.
func (ch *checker) scanLog() *observed.Violation {
	leaseOf, keyCount := make(map[string]int64), make(map[int64]int) // of existing keys; by lease
	for pos, a := range ch.committedLog.Log() {
		for _, e := range ch.committedLog.EventsOf(pos) {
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
		case ch.committedLog.Response(pos) == nil:
		case grant != nil:
			ch.lifetimes = append(ch.lifetimes, lifetime{id: grant.GetID(), ttl: grant.GetTTL(), grantPos: pos, endPos: observed.NoPosition})
		case revoke != nil:
			ch.recordEnd(pos, revoke.GetID())
			if n := keyCount[revoke.GetID()]; n > 0 {
				return observed.NewViolation("a lease takes its keys with it", nil, "lease %x ended in %s, but still holds %d keys",
					revoke.GetID(), ch.committedLog.FormatPosition(pos), n).WithSubject(observed.Subject{Leases: []int64{revoke.GetID()}, Entries: []uint64{a.Index}})
			}
		}
	}
	return nil
}

func (ch *checker) recordEnd(pos int, id int64) {
	for i := len(ch.lifetimes) - 1; i >= 0; i-- {
		if ch.lifetimes[i].id == id {
			ch.lifetimes[i].endPos = pos
			return
		}
	}
}

// endTime returns when the first member applied the end of lt.
func (ch *checker) endTime(lt lifetime) int64 {
	if lt.endPos == observed.NoPosition {
		return Forever
	}
	return ch.committedLog.AppliedAt(lt.endPos).Time
}

// mayBeRevoked reports whether a client may have revoked lt, which ended at the true time end.
func (ch *checker) mayBeRevoked(lt lifetime, end int64) bool {
	for _, r := range ch.recordsByID[lt.id] {
		for _, a := range r.Revokes {
			revokedOther := a.Index > 0 && lt.endPos != observed.NoPosition && !ch.isAt(lt.endPos, a.Index, a.Position)
			if a.Outcome != observed.Rejected && !revokedOther && a.SentAt <= end && end <= a.Until {
				return true
			}
		}
	}
	return false
}

// isAt reports whether pos is the log position that a response named.
func (ch *checker) isAt(pos int, index uint64, position uint32) bool {
	entry := &ch.committedLog.Log()[pos]
	return entry.Index == index && entry.Position == position
}

// maxTTL caps TTLs, in seconds, so that no sum overflows.
const maxTTL = 100_000_000

// MinTrueDuration returns the shortest true time in which a member's clock advances by seconds.
func (b *Bounds) MinTrueDuration(seconds int64) int64 {
	return min(seconds, maxTTL) * (1_000_000 - b.Drift) * 1000
}

// maxTrueDuration returns the longest true time in which a member's clock advances by d.
func (b *Bounds) maxTrueDuration(d int64) int64 {
	slowestRate := 1_000_000 - b.Drift
	return d/slowestRate*1_000_000 + (d%slowestRate*1_000_000+slowestRate-1)/slowestRate
}

func (ch *checker) violation(lt lifetime, invariant, format string, args ...any) *observed.Violation {
	end := min(ch.endTime(lt), ch.bounds.Now)
	return observed.NewViolation(invariant, nil, "%s: %s", ch.describe(lt), fmt.Sprintf(format, args...)).
		WithSubject(subject(lt.id, ch.committedLog.AppliedAt(lt.grantPos).Time, end))
}

// subject returns the Subject for a lease between two times.
func subject(id, from, until int64) observed.Subject {
	return observed.Subject{Leases: []int64{id}, From: uint64(from), Until: uint64(until)}
}

func (ch *checker) describe(lt lifetime) string {
	end := "still exists"
	if lt.endPos != observed.NoPosition {
		end = "ended in " + ch.committedLog.FormatPosition(lt.endPos)
	}
	return fmt.Sprintf("lease %x with TTL %d s, granted in %s, %s", lt.id, lt.ttl, ch.committedLog.FormatPosition(lt.grantPos), end)
}
