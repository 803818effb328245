package lease

import (
	"container/heap"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// The Lessor tracks lease deadlines on the leader, by the leader's clock. Given the grants,
// renewals and checkpoints, it reports which leases have expired, and which need a checkpoint. It
// proposes nothing, and knows no terms. A member discards its lessor when it loses leadership, and
// loads a new one when it leads again.
//
// Two heaps schedule each lease's next visit: one for its expiry, and one for its checkpoint. A
// renewal normally leaves them alone. A renewed lease that is visited too early is rescheduled
// then. So a renewal costs O(1), and nothing is ever scanned.
//
// Concurrency: use a Lessor only on the event loop.

// Options configure a Lessor.
type Options struct {
	// CheckpointInterval is the time without a renewal after which a lease is checkpointed.
	CheckpointInterval time.Duration
	// Retry is the time after which an expired lease is reported again, if it still exists.
	Retry time.Duration
}

// Lessor tracks the deadline of each lease.
type Lessor struct {
	options        Options
	leases         map[int64]*lease // looked up, never ranged over
	expiries       queue
	checkpoints    queue
	lastResetToken uint64 // see lease.resetToken
}

type lease struct {
	id  int64
	ttl int64 // seconds
	// deadline is when the lease expires unless it is renewed.
	deadline port.Instant
	// heldUntil postpones the expiry for a renewal that is not acknowledged yet: see Hold.
	heldUntil port.Instant
	// checkpointAt is when the next checkpoint is due.
	checkpointAt port.Instant
	// checkpointed is the lowest remaining TTL, in seconds, that is or may get into the Raft log,
	// or 0.
	checkpointed int64
	// resetToken identifies the pending checkpoint that restores the full TTL, or is 0. No other
	// checkpoint of the lease may follow until that one is applied.
	resetToken uint64
	// expiring is set once Expired has found the lease past its deadline.
	expiring bool

	expirySlot, checkpointSlot queueSlot
}

// NewLessor returns a lessor without leases.
func NewLessor(o Options) *Lessor {
	l := &Lessor{options: o, leases: make(map[int64]*lease)}
	l.expiries.queueSlot = func(e *lease) *queueSlot { return &e.expirySlot }
	l.checkpoints.queueSlot = func(e *lease) *queueSlot { return &e.checkpointSlot }
	return l
}

var markLoadCheckpointed = mark.New("a new leader resumes a lease from its checkpoint")

// Load adds all leases of the state, of which there are about n, in O(n) time. Each gets its
// remaining TTL according to the log, plus extend, which compensates for the time without a leader.
func (l *Lessor) Load(now port.Instant, extend time.Duration, n int, leases func(func(logentry.Lease) bool)) {
	l.leases = make(map[int64]*lease, n)
	l.expiries.items, l.checkpoints.items = make([]*lease, 0, n), make([]*lease, 0, n)
	var slab []lease // one allocation for many
	leases(func(s logentry.Lease) bool {
		if len(slab) == 0 {
			slab = make([]lease, min(max(n-len(l.leases), 1), slabLeases.Get()))
		}
		e := &slab[0]
		slab = slab[1:]
		// An older build may have given the lease the checkpoint of a longer one with the same id.
		s.Remaining = min(s.Remaining, s.TTL)
		e.id = s.ID
		e.ttl = s.TTL
		e.checkpointed = s.Remaining
		remaining := s.TTL
		if s.Remaining > 0 {
			markLoadCheckpointed.Hit()
			remaining = s.Remaining
		}
		e.deadline = deadlineAfter(now, remaining).Add(extend)
		l.leases[e.id] = e
		l.expiries.append(e, e.deadline)
		if due, ok := l.nextCheckpoint(e, now); ok {
			l.checkpoints.append(e, due)
		}
		return true
	})
	heap.Init(&l.expiries)
	heap.Init(&l.checkpoints)
}

// slabLeases is the most leases that share an allocation. It is freed with the last of them.
var slabLeases = mark.NewThreshold("lessor.slabLeases", 1, 64)

// Add adds a lease that was granted now, with a TTL in seconds.
func (l *Lessor) Add(now port.Instant, id, ttl int64) {
	l.Remove(id)
	e := &lease{id: id, ttl: ttl, deadline: deadlineAfter(now, ttl)}
	l.leases[id] = e
	l.expiries.put(e, e.deadline)
	l.scheduleCheckpoint(e, now)
}

// Remove forgets a lease.
func (l *Lessor) Remove(id int64) {
	e := l.leases[id]
	if e == nil {
		return
	}
	delete(l.leases, id)
	l.expiries.remove(e)
	l.checkpoints.remove(e)
}

// Expiring reports whether a lease exists and is expiring: see Expired.
func (l *Lessor) Expiring(id int64) bool {
	e := l.leases[id]
	return e != nil && e.expiring
}

// CheckpointedTTL returns the lowest checkpointed TTL of a lease, in seconds, including checkpoints
// that may still commit. It returns 0 if there is no checkpoint or no such lease.
func (l *Lessor) CheckpointedTTL(id int64) int64 {
	if e := l.leases[id]; e != nil {
		return e.checkpointed
	}
	return 0
}

// Len returns the number of leases.
func (l *Lessor) Len() int { return len(l.leases) }

// Deadline is a lease's deadline.
type Deadline struct {
	ID int64
	At port.Instant
}

// Deadlines returns all deadlines in arbitrary order. It takes O(n) time.
func (l *Lessor) Deadlines() []Deadline {
	deadlines := make([]Deadline, len(l.expiries.items))
	for i, e := range l.expiries.items {
		deadlines[i] = Deadline{e.id, e.deadline}
	}
	return deadlines
}

// Renewal is the result of Renew.
type Renewal uint8

const (
	// Unknown means that the lease does not exist, or is expiring.
	Unknown Renewal = iota
	// Renewed means that the lease has its full TTL again.
	Renewed
	// Clear means that the log may hold a checkpoint, with which a later leader would expire the
	// lease early. A checkpoint of 0 must be applied before the renewal: see BeginReset and
	// FinishReset.
	Clear
)

var (
	markRenewExpiring     = mark.Rare("a renewal arrives for an expiring lease")
	markRenewCheckpointed = mark.New("a renewal arrives for a checkpointed lease")
	markRenewExtended     = mark.New("a renewal shortens a lease that a new leader has extended")
)

// Renew restarts a lease's TTL and returns it in seconds, if that can be acknowledged at once.
func (l *Lessor) Renew(now port.Instant, id int64) (ttl int64, r Renewal) {
	e := l.leases[id]
	switch {
	case e == nil || e.expiring:
		markRenewExpiring.HitIf(e != nil)
		return 0, Unknown
	case e.checkpointed > 0:
		markRenewCheckpointed.Hit()
		return 0, Clear
	}
	e.deadline = deadlineAfter(now, e.ttl)
	// The heap may visit a lease too early, but never too late. A renewal shortens a lease that was
	// extended beyond its TTL.
	if e.deadline < e.expirySlot.due {
		markRenewExtended.Hit()
		l.expiries.put(e, e.deadline)
	}
	l.scheduleCheckpoint(e, now)
	return e.ttl, Renewed
}

// Hold keeps a lease from expiring for one TTL, because a renewal has arrived that can't be
// acknowledged yet. The remaining time that clients see changes only with Renew.
func (l *Lessor) Hold(now port.Instant, id int64) {
	if e := l.leases[id]; e != nil && !e.expiring {
		e.heldUntil = deadlineAfter(now, e.ttl)
	}
}

// expiry returns the time at which the lease is revoked.
func (l *lease) expiry() port.Instant { return max(l.deadline, l.heldUntil) }

// BeginReset begins a checkpoint reset: the caller then proposes a checkpoint of 0. It returns a
// token for FinishReset, or 0 if a reset is already pending.
func (l *Lessor) BeginReset(id int64) (token uint64) {
	e := l.leases[id]
	if e == nil || e.resetToken != 0 {
		return 0
	}
	l.lastResetToken++
	e.resetToken = l.lastResetToken
	l.checkpoints.remove(e)
	return e.resetToken
}

// FinishReset ends a checkpoint reset. Unless it is known to be applied, the log may still hold the
// earlier checkpoint.
func (l *Lessor) FinishReset(now port.Instant, id int64, token uint64, applied bool) {
	e := l.leases[id]
	if e == nil || e.resetToken != token {
		return
	}
	e.resetToken = 0
	if applied {
		e.checkpointed = 0
	}
	l.scheduleCheckpoint(e, now)
}

// TimeToLive returns a lease's granted and remaining TTL, in whole seconds and never negative.
func (l *Lessor) TimeToLive(now port.Instant, id int64) (granted, remaining int64, found bool) {
	e := l.leases[id]
	if e == nil {
		return 0, 0, false
	}
	return e.ttl, max(0, int64(e.deadline.Sub(now)/time.Second)), true
}

// maxVisits bounds the leases that one call visits. That keeps a turn short when many renewed
// leases reach the top of a heap together.
const maxVisits = 20_000

var (
	markExpiryRetried = mark.New("a lease's expiry is proposed again")
	markExpiryWaits   = mark.New("a lease expires while a client's revocation of it is in the log")
)

// Expired returns up to limit leases whose deadline has passed, in deadline order, and marks them
// as expiring. Each is returned again after Options.Retry, unless it is dropped. A lease for which
// skip returns true is also marked, but not returned before that retry.
func (l *Lessor) Expired(now port.Instant, limit int, skip func(id int64) bool) (ids []int64) {
	for visits := 0; visits < maxVisits && len(ids) < limit && len(l.expiries.items) > 0; visits++ {
		e := l.expiries.items[0]
		if e.expirySlot.due > now {
			break
		}
		if !e.expiring && e.expirySlot.due != e.expiry() { // renewed or held
			l.expiries.put(e, e.expiry())
			continue
		}
		markExpiryRetried.HitIf(e.expiring)
		if !e.expiring {
			e.expiring = true
			l.checkpoints.remove(e)
		}
		l.expiries.put(e, now.Add(l.options.Retry))
		if skip(e.id) {
			markExpiryWaits.Hit()
			continue
		}
		ids = append(ids, e.id)
	}
	return ids
}

// Checkpoint is a lease's remaining TTL, to be written into the log.
type Checkpoint struct {
	ID        int64
	Remaining int64 // seconds, rounded up
}

// Checkpoints returns up to limit due checkpoints, oldest first, for the caller to propose. If one
// is lost, the next one replaces it.
func (l *Lessor) Checkpoints(now port.Instant, limit int) (due []Checkpoint) {
	for visits := 0; visits < maxVisits && len(due) < limit && len(l.checkpoints.items) > 0; visits++ {
		e := l.checkpoints.items[0]
		if e.checkpointSlot.due > now {
			break
		}
		if e.checkpointSlot.due != e.checkpointAt { // renewed
			l.checkpoints.put(e, e.checkpointAt)
			continue
		}
		l.checkpoints.remove(e)
		l.scheduleCheckpoint(e, now)
		remaining := int64((e.deadline.Sub(now) + time.Second - 1) / time.Second) // rounded up: never early
		logged := e.ttl
		if e.checkpointed > 0 {
			logged = e.checkpointed
		}
		// Checkpoint only a TTL below the one in the log. The extension by Load must not persist.
		if remaining > 0 && remaining < logged {
			e.checkpointed = remaining
			due = append(due, Checkpoint{ID: e.id, Remaining: remaining})
		}
	}
	return due
}

// nextCheckpoint returns the time of a lease's next checkpoint, if any. A lease that expires before
// then is not worth a log entry.
func (l *Lessor) nextCheckpoint(e *lease, now port.Instant) (port.Instant, bool) {
	if e.resetToken != 0 || e.expiring || e.deadline.Sub(now) <= l.options.CheckpointInterval {
		return 0, false
	}
	e.checkpointAt = now.Add(l.options.CheckpointInterval)
	return e.checkpointAt, true
}

func (l *Lessor) scheduleCheckpoint(e *lease, now port.Instant) {
	due, ok := l.nextCheckpoint(e, now)
	switch {
	case !ok:
		l.checkpoints.remove(e)
	case !e.checkpointSlot.queued():
		l.checkpoints.put(e, due)
	}
}

// deadlineAfter returns the instant ttl seconds from now, capped at maxDeadline.
func deadlineAfter(now port.Instant, ttl int64) port.Instant {
	if ttl > int64(maxDeadline-now)/int64(time.Second) {
		return maxDeadline
	}
	return now.Add(time.Duration(ttl) * time.Second)
}

// maxDeadline leaves an hour for additions without overflow.
const maxDeadline = port.Instant(1<<63 - 1 - int64(time.Hour))
