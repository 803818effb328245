package serve

import (
	"cmp"
	"container/list"
	"math"
	"math/bits"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// stage orders the memory of a call. A call waits only for a later stage than it holds, and each
// stage can always grant one claim, so there is no deadlock.
type stage uint8

const (
	// resident is memory that is in use when it is claimed, so waiting would save nothing.
	resident stage = iota
	// upload is a large request, from its first byte until its call ends.
	upload
	// decode is a request that grows when it is decompressed or decoded, until its call ends.
	decode
	// work is a response, or the copies of a write.
	work
	// input is a large header, or a large message of a stream: see Budget.ReserveInput.
	input
	// parked and reserve are never claimed: see Reservation.park and Budget.tryGrantFromReserve.
	parked
	reserve
)

// stageLevels is how far each stage may fill the pool, in sixteenths. Claims that can wait leave
// space for those that cannot. The rest is the reserve.
var stageLevels = [...]int64{resident: 14, upload: 12, decode: 7, work: 11}

// Further fractions of the pool, in sixteenths.
const (
	reserveFraction = 2
	// optionalLevel is the level for IfSpare claims.
	optionalLevel = 6
	// These bound memory that makes no progress by itself.
	maxUploadsFraction, maxParkedFraction, maxInputFraction, maxBuffersFraction = 6, 4, 4, 1
	// maxClaimFraction is the largest charge for work. A larger response takes the rest from the
	// headroom, one at a time, and leaves space for the largest write.
	maxClaimFraction = 7
	// minWritesFraction and one more write are granted at any level, so that slow readers cannot
	// block writes.
	minWritesFraction = 1
	// maxThrottledFraction bounds the responses that wait for their clients. Beyond it, a queue
	// that has some gets no more. They would not arrive sooner, and slow but steady readers would
	// keep other clients waiting for minutes.
	maxThrottledFraction = 8
	// maxSuspendedFraction bounds the memory of suspended reads. Their level is above that of all
	// claims that can wait, so that slow readers and uploads do not prevent a suspension.
	maxSuspendedFraction, suspendedLevel = 4, 13
)

func (c *Claim) stage() stage {
	switch {
	case c.Upload:
		return upload
	case c.Mode == NoWait, c.Mode == Exempt, c.Share == Buffers:
		return resident
	case c.decoded:
		return decode
	}
	return work
}

// queueKey separates the claims that must not queue behind each other.
type queueKey struct {
	client          string
	connection      any // Claim.Connection
	share           Share
	stage           stage
	small, priority bool
	// magnitude is a size class. It keeps a paginated read from waiting behind an unpaginated one.
	magnitude uint8
}

// claimQueue tracks one kind of claims of one client, while they wait, or hold uploads, unread
// responses or some of the reserve.
type claimQueue struct {
	queueKey
	held      int64
	throttled int64 // see Budget.addThrottled
	waiters   list.List
	roundElem *list.Element // in Budget.roundRobin
	// hasStalled is set once a stalled call of the client was evicted. More of its queue may stall,
	// each for a timeout, so every other grant goes to its newest claim.
	hasStalled, grantNewest bool
	// movedAt is when the client last took a part of a write's response (stage parked only).
	movedAt port.Instant
}

// claimState is the shared state of a Reservation.
type claimState struct {
	queueKey
	owner         Owner
	bytes, excess int64
	queue         *claimQueue
	granted       atomic.Bool
	inReserve     bool
	throttled     bool // see Budget.addThrottled
	// unread marks the parked memory of a write whose response has stalled. Its queueKey is that of
	// the original claim, and its queue covers all such memory of the client.
	unread bool
	// overtook is the waiting claim that this one passed. overtakenBytes is held by the claims that
	// passed this one.
	overtook       *claimState
	overtakenBytes int64
	// queueElem is in claimQueue.waiters, and stalledElem in Budget.stalled. since is when it
	// joined either.
	queueElem, stalledElem *list.Element
	since                  port.Instant
	// progress is Reservation.Stall's argument at since. It belongs to the owner, like stalling.
	progress int64
	stalling bool
}

var (
	markMemoryWait         = mark.New("a call waits for memory")
	markMemoryWaitCanceled = mark.Rare("a call ends while it waits for memory")
	markReserve            = mark.Rare("a small call uses the memory reserve")
	markOvertakes          = mark.Rare("a call that fits overtakes one that waits for memory")
)

func (b *Budget) sixteenths(n int64) int64 { return b.size.Load() / 16 * n }

func (b *Budget) heldIn(s stage) (bytes int64) {
	for share := range b.held[s] {
		bytes += b.held[s][share].Load()
	}
	return bytes
}

// maxLevel returns how far the pool may fill beside an oversized response.
func (b *Budget) maxLevel() int64 { return b.hardLimit() - b.excess.Load() }

// tryCharge charges bytes, unless that fills the pool beyond level.
func (b *Budget) tryCharge(s stage, share Share, bytes, level int64) bool {
	for used := b.used.Load(); used+bytes <= level; used = b.used.Load() {
		if b.used.CompareAndSwap(used, used+bytes) {
			b.held[s][share].Add(bytes)
			return true
		}
	}
	return false
}

// reserveFast grants a claim without the lock, while memory is free.
func (b *Budget) reserveFast(r *Reservation, c *Claim) bool {
	level := b.sixteenths(stageLevels[r.stage])
	switch {
	case r.stage == upload, r.stage == work && (b.waiting.Load() > 0 || c.Bytes > b.sixteenths(maxClaimFraction)),
		r.stage == work && b.throttled.Load() > b.sixteenths(maxThrottledFraction),
		r.stage == decode && b.waiting.Load() > 0,
		c.Share == Buffers && b.held[resident][Buffers].Load()+c.Bytes > b.sixteenths(maxBuffersFraction):
		return false
	case c.Mode == IfSpare && c.Share != Buffers:
		level = b.sixteenths(optionalLevel)
	case r.stage == resident && c.Mode != IfSpare: // some headroom is spent before a refusal
		level += min(max(b.ceiling.Load()-b.size.Load(), 0)/4, b.sixteenths(8))
	}
	return b.tryCharge(r.stage, c.Share, c.Bytes, min(level, b.maxLevel()))
}

func (b *Budget) keyOf(client string, r *Reservation) queueKey {
	small := r.share == Calls || r.share == SmallReads ||
		r.share == Writes && r.stage == work && !b.IsLarge(r.bytes/writeCopies)
	key := queueKey{client: client, share: r.share, stage: r.stage, small: small}
	if !small && r.stage != resident {
		key.magnitude = uint8(bits.Len64(uint64(r.bytes)) / 3)
	}
	return key
}

// queueOf returns a queue, which it creates if necessary. It needs the lock.
func (b *Budget) queueOf(key queueKey) *claimQueue {
	if b.queues[key] == nil {
		b.queues[key] = &claimQueue{queueKey: key}
	}
	return b.queues[key]
}

// reserveSlow is Reserve under contention.
func (b *Budget) reserveSlow(r *Reservation, c *Claim) (held bool) {
	cs := &claimState{queueKey: b.keyOf(c.Client, r), bytes: c.Bytes}
	cs.priority = c.Mode == WaitFirst || c.Mode == Exempt
	cs.connection = c.Connection
	r.state = cs
	if cs.stage == work {
		r.bytes = min(c.Bytes, b.sixteenths(maxClaimFraction))
		cs.bytes = r.bytes
		cs.excess = c.Bytes - r.bytes
	}
	var woken, evicted []Owner
	b.config.Host.Lock()
	cs.queue = b.queueOf(cs.queueKey)
	if c.Mode >= Wait {
		b.enqueue(cs)
		if woken = b.dispatch(nil); cs.priority && cs.queueElem != nil {
			b.roundRobin[cs.stage].MoveToFront(cs.queue.roundElem)
			woken = b.dispatch(woken)
		}
		markMemoryWait.HitIf(cs.queueElem != nil)
	} else {
		noOtherWrite := cs.share == Writes && b.held[resident][Writes].Load() == 0
		granted := b.tryGrantFromReserve(cs)
		if !granted && noOtherWrite {
			granted = b.forceGrant(cs)
		}
		cs.granted.Store(granted)
		b.deleteIfIdle(cs.queue)
	}
	if held = cs.granted.Load(); !held {
		cs.owner = c.Owner
		evicted = b.expireStalled()
	}
	b.config.Host.Unlock()
	notify(woken, evicted)
	return held
}

// update makes a change under the lock, and then grants the claims that fit.
func (b *Budget) update(change func()) {
	b.config.Host.Lock()
	change()
	woken := b.dispatch(nil)
	b.config.Host.Unlock()
	notify(woken, nil)
}

func notify(woken, evicted []Owner) {
	for _, o := range woken {
		o.Wake()
	}
	for _, o := range evicted {
		o.Evict()
	}
}

// dispatch grants claims round-robin, and appends their owners. The first claim of a stage that
// does not fit is its head, which the others must not starve.
func (b *Budget) dispatch(woken []Owner) []Owner {
	b.wakeLevel.Store(math.MaxInt64)
	b.nextWakeLevel = -1
	for _, s := range [...]stage{work, decode, upload} {
		queues := &b.roundRobin[s]
		var head *claimState
		for e := queues.Front(); e != nil; {
			q, next := e.Value.(*claimQueue), e.Next()
			cs := q.waiters.Front().Value.(*claimState)
			if q.grantNewest {
				cs = q.waiters.Back().Value.(*claimState)
			}
			if b.awaitsHeadroom(cs) {
				e = next
				continue
			}
			// Each further write could add a response that its client never reads.
			canBeHead := head == nil &&
				(cs.share != Writes || b.heldIn(parked) <= b.sixteenths(maxParkedFraction))
			granted := b.tryGrant(cs, head) || b.tryGrantFromReserve(cs)
			if !granted && canBeHead && b.heldIn(s) <= cs.overtakenBytes {
				granted = b.forceGrant(cs)
			}
			if granted {
				b.excess.Add(cs.excess)
				if s == upload {
					q.held += cs.bytes
				}
				if s == upload && cs.connection != nil {
					b.addClientUploads(cs, cs.bytes)
				}
				q.grantNewest = q.hasStalled && !q.grantNewest
				queues.MoveToBack(e)
				b.dequeue(cs)
				cs.granted.Store(true)
				if cs.owner != nil {
					woken = append(woken, cs.owner)
				}
				next = cmp.Or(next, q.roundElem)
			} else if canBeHead {
				head = cs
			}
			e = next
		}
	}
	b.wakeLevel.Store(b.nextWakeLevel)
	return woken
}

// tryGrant charges a claim if it fits. Claims that overtake the head leave space for it, so it
// waits only for the calls that came before it.
func (b *Budget) tryGrant(cs, head *claimState) bool {
	if cs.queue.throttled > 0 && b.throttled.Load() > b.sixteenths(maxThrottledFraction) {
		return false
	}
	capacity := b.sixteenths(stageLevels[cs.stage])
	level := min(capacity, b.maxLevel()-cs.excess)
	if cs.share == Writes && cs.excess == 0 &&
		b.held[cs.stage][Writes].Load()+b.heldIn(parked) < b.sixteenths(minWritesFraction) {
		level = math.MaxInt64
		if cs.stage == decode && head != nil && head.share != Writes {
			capacity = math.MaxInt64 // one read can claim this whole stage
		}
	}
	if cs.stage == decode && b.heldIn(decode)+b.heldIn(parked) < b.sixteenths(minWritesFraction) {
		level = math.MaxInt64 // a read's response may be small, and need not wait
	}
	if cs.stage == upload {
		capacity = b.uploadCapacity(cs)
	}
	if head != nil && head.overtakenBytes+cs.bytes > capacity-head.bytes ||
		cs.stage == upload && b.heldIn(upload)+cs.bytes > capacity {
		return false
	}
	if !b.tryCharge(cs.stage, cs.share, cs.bytes, level) {
		b.nextWakeLevel = max(b.nextWakeLevel, level-cs.bytes)
		return false
	}
	cs.overtook = head
	if head != nil {
		markOvertakes.Hit()
		head.overtakenBytes += cs.bytes
	}
	return true
}

// uploadCapacity returns how much all uploads may hold once cs is granted. Uploads may be slow. So
// a client that has some leaves space for other clients, and a connection for its neighbours.
func (b *Budget) uploadCapacity(cs *claimState) int64 {
	fraction := int64(maxUploadsFraction)
	client := cs.queue
	if cs.connection != nil {
		client = b.queues[cs.clientKey()]
		if cs.queue.held > 0 {
			fraction -= minWritesFraction
		}
	}
	if client != nil && client.held > 0 {
		fraction -= minWritesFraction
	}
	return b.sixteenths(fraction)
}

// clientKey returns the key of the queue that a client's connections share.
func (k queueKey) clientKey() queueKey {
	k.connection = nil
	return k
}

// addClientUploads counts a connection's upload for its client too.
func (b *Budget) addClientUploads(cs *claimState, bytes int64) {
	q := b.queueOf(cs.clientKey())
	q.held += bytes
	b.deleteIfIdle(q)
}

// forceGrant charges a claim beyond its level, as there is nothing left to wait for.
func (b *Budget) forceGrant(cs *claimState) bool {
	return b.tryCharge(cs.stage, cs.share, cs.bytes, math.MaxInt64)
}

// tryGrantFromReserve charges a claim that must not wait behind large calls. A queue gets one claim
// or an eighth of the reserve. The last quarter is for small requests, which would be refused
// otherwise.
func (b *Budget) tryGrantFromReserve(cs *claimState) bool {
	size := b.sixteenths(reserveFraction)
	level := size / 2
	switch {
	case cs.small && cs.stage == resident:
		level = size
	case cs.small:
		level = size / 4 * 3
	case cs.stage == decode: // one huge request can fill that stage for long
		level = size / 4
	case !cs.priority && cs.stage != resident:
		return false
	}
	q, exempt := cs.queue, cs.priority && cs.stage == resident
	if q.held > 0 && q.held+cs.bytes > size/8 && !exempt || b.heldIn(reserve)+cs.bytes > level {
		return false
	}
	markReserve.Hit()
	b.held[reserve][cs.share].Add(cs.bytes)
	q.held += cs.bytes
	cs.inReserve = true
	return true
}

func (b *Budget) enqueue(cs *claimState) {
	b.waiting.Add(1)
	cs.since = b.config.Host.Now()
	cs.queueElem = cs.queue.waiters.PushBack(cs)
	if cs.queue.roundElem == nil {
		cs.queue.roundElem = b.roundRobin[cs.stage].PushBack(cs.queue)
	}
}

func (b *Budget) dequeue(cs *claimState) {
	q := cs.queue
	q.waiters.Remove(cs.queueElem)
	cs.queueElem = nil
	b.waiting.Add(-1)
	if q.waiters.Len() == 0 {
		b.roundRobin[q.stage].Remove(q.roundElem)
		q.roundElem = nil
		b.deleteIfIdle(q)
	}
}

// deleteIfIdle deletes a queue that holds and awaits nothing.
func (b *Budget) deleteIfIdle(q *claimQueue) {
	if q.held == 0 && q.throttled == 0 && q.waiters.Len() == 0 && b.queues[q.queueKey] == q {
		delete(b.queues, q.queueKey)
	}
}
