package serve

import (
	"cmp"
	"container/list"
	"math"
	"math/bits"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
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
	// work is a response, or the copies of a write.
	work
	// parked and reserve are never claimed: see Reservation.park and Budget.grantReserve.
	parked
	reserve
)

// levels is how far each stage may fill the pool, in sixteenths. What can wait leaves room for what
// would have to be refused. The rest is the reserve.
var levels = [...]int64{resident: 14, upload: 12, work: 11}

// More sixteenths of the pool.
const (
	reservePart = 2
	// spareLevel is the level of optional memory.
	spareLevel = 6
	// These bound memory that makes no progress by itself.
	uploadsMax, parkedMax, buffersMax = 6, 4, 1
	// claimMax is the most that work is charged. A larger response takes the rest from the headroom,
	// one at a time, and leaves room for the largest write.
	claimMax = 7
	// writesMin and one more write are granted at any level, so that slow readers cannot stop them.
	writesMin = 1
)

func (c *Claim) stage() stage {
	switch {
	case c.Upload:
		return upload
	case c.Mode == NoWait, c.Mode == Exempt, c.Share == Buffers:
		return resident
	}
	return work
}

// laneKey separates the claims that must not queue behind each other.
type laneKey struct {
	client       string
	share        Share
	stage        stage
	small, first bool
	// magnitude keeps a page from waiting behind a whole list.
	magnitude uint8
}

// lane is one kind of claims of one client, while it waits, or holds uploads or some of the
// reserve.
type lane struct {
	laneKey
	held  int64
	queue list.List
	turn  *list.Element // in Budget.rounds
	// stalls reports that the client has lost a stalled call. More of its queue may stall, each for
	// a timeout, so every other grant goes to its newest slot.
	stalls, newest bool
}

// slot is the shared state of a Reservation.
type slot struct {
	laneKey
	owner         Owner
	bytes, excess int64
	lane          *lane
	granted       atomic.Bool
	inReserve     bool
	// overtook is the waiting slot that this one has passed. overtaken is what such slots hold.
	overtook  *slot
	overtaken int64
	// queued is in lane.queue, and stalled in Budget.stalled. since is when it joined either.
	queued, stalled *list.Element
	since           port.Instant
	// progress is Reservation.Stall's argument at since. It belongs to the owner, like stalling.
	progress int64
	stalling bool
}

var (
	markMemoryWait = mark.New("a call waits for memory")
	markMemoryLeft = mark.Rare("a call ends while it waits for memory")
	markReserve    = mark.Rare("a small call uses the memory reserve")
	markOvertakes  = mark.Rare("a call that fits overtakes one that waits for memory")
)

func (b *Budget) part(sixteenths int64) int64 { return b.size.Load() / 16 * sixteenths }

func (b *Budget) heldIn(s stage) (bytes int64) {
	for share := range b.held[s] {
		bytes += b.held[s][share].Load()
	}
	return bytes
}

// belowCeiling returns how far the pool may fill beside an oversized response.
func (b *Budget) belowCeiling() int64 {
	return max(cmp.Or(b.ceiling.Load(), math.MaxInt64), b.size.Load()) - b.excess.Load()
}

// take books bytes, unless that fills the pool beyond a level.
func (b *Budget) take(s stage, share Share, bytes, level int64) bool {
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
	level := b.part(levels[r.stage])
	switch {
	case r.stage == upload, r.stage == work && (b.waiting.Load() > 0 || c.Bytes > b.part(claimMax)),
		c.Share == Buffers && b.held[resident][Buffers].Load()+c.Bytes > b.part(buffersMax):
		return false
	case c.Mode == IfSpare && c.Share != Buffers:
		level = b.part(spareLevel)
	case r.stage == resident && c.Mode != IfSpare: // some headroom is spent before a refusal
		level += min(max(b.ceiling.Load()-b.size.Load(), 0)/4, b.part(8))
	}
	return b.take(r.stage, c.Share, c.Bytes, min(level, b.belowCeiling()))
}

func (b *Budget) keyOf(client string, r *Reservation) laneKey {
	small := r.share == Calls || r.share == SmallReads ||
		r.share == Writes && r.stage == work && !b.IsLarge(r.bytes/writeCopies)
	key := laneKey{client: client, share: r.share, stage: r.stage, small: small}
	if !small && r.stage != resident {
		key.magnitude = uint8(bits.Len64(uint64(r.bytes)) / 3)
	}
	return key
}

// reserveSlow is Reserve under contention.
func (b *Budget) reserveSlow(r *Reservation, c *Claim) (held bool) {
	t := &slot{laneKey: b.keyOf(c.Client, r), bytes: c.Bytes}
	t.first = c.Mode == WaitFirst || c.Mode == Exempt
	if r.slot = t; t.stage == work {
		r.bytes = min(c.Bytes, b.part(claimMax))
		t.bytes, t.excess = r.bytes, c.Bytes-r.bytes
	}
	var woken, evicted []Owner
	b.config.Host.Lock()
	if t.lane = b.lanes[t.laneKey]; t.lane == nil {
		t.lane = &lane{laneKey: t.laneKey}
		b.lanes[t.laneKey] = t.lane
	}
	if c.Mode >= Wait {
		b.enqueue(t)
		if woken = b.dispatch(nil); t.first && t.queued != nil {
			b.rounds[t.stage].MoveToFront(t.lane.turn)
			woken = b.dispatch(woken)
		}
		markMemoryWait.HitIf(t.queued != nil)
	} else {
		alone := t.share == Writes && b.held[resident][Writes].Load() == 0
		t.granted.Store(b.grantReserve(t) || alone && b.grantAlone(t))
		b.tidy(t.lane)
	}
	if held = t.granted.Load(); !held {
		t.owner = c.Owner
		evicted = b.expire()
	}
	b.config.Host.Unlock()
	notify(woken, evicted)
	return held
}

// update makes a change under the lock, and grants what fits afterwards.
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

// dispatch grants slots round-robin, and appends their owners. The first slot of a stage that does
// not fit is its head, which the others must not starve.
func (b *Budget) dispatch(woken []Owner) []Owner {
	for _, s := range [...]stage{work, upload} {
		round := &b.rounds[s]
		var head *slot
		for e := round.Front(); e != nil; {
			l, next := e.Value.(*lane), e.Next()
			t := l.queue.Front().Value.(*slot)
			if l.newest {
				t = l.queue.Back().Value.(*slot)
			}
			// Each further write could add a response that its client never reads.
			leads := head == nil && (t.share != Writes || b.heldIn(parked) <= b.part(parkedMax))
			if b.grant(t, head) || b.grantReserve(t) ||
				leads && b.heldIn(s) <= t.overtaken && b.grantAlone(t) {
				if b.excess.Add(t.excess); s == upload {
					l.held += t.bytes
				}
				l.newest = l.stalls && !l.newest
				round.MoveToBack(e)
				b.dequeue(t)
				if t.granted.Store(true); t.owner != nil {
					woken = append(woken, t.owner)
				}
				next = cmp.Or(next, l.turn)
			} else if leads {
				head = t
			}
			e = next
		}
	}
	return woken
}

// grant books a slot that fits. Those that overtake the head leave room for it, so it waits only
// for the calls that came before it.
func (b *Budget) grant(t, head *slot) bool {
	room := b.part(levels[t.stage])
	level := min(room, b.belowCeiling()-t.excess)
	if t.share == Writes && t.excess == 0 &&
		b.held[t.stage][Writes].Load()+b.heldIn(parked) < b.part(writesMin) {
		level = math.MaxInt64
	}
	if t.stage == upload {
		if room = b.part(uploadsMax); t.lane.held > 0 {
			room -= b.part(writesMin) // for other clients, as this one may be slow
		}
	}
	if head != nil && head.overtaken+t.bytes > room-head.bytes ||
		t.stage == upload && b.heldIn(upload)+t.bytes > room ||
		!b.take(t.stage, t.share, t.bytes, level) {
		return false
	}
	if t.overtook = head; head != nil {
		markOvertakes.Hit()
		head.overtaken += t.bytes
	}
	return true
}

// grantAlone books a slot beyond its level, as there is nothing left to wait for.
func (b *Budget) grantAlone(t *slot) bool {
	return b.take(t.stage, t.share, t.bytes, math.MaxInt64)
}

// grantReserve books a slot that must not wait behind large calls. A lane gets one slot or an
// eighth of the reserve. The last quarter is for small requests, which would be refused otherwise.
func (b *Budget) grantReserve(t *slot) bool {
	size := b.part(reservePart)
	level := size / 2
	switch {
	case t.small && t.stage == resident:
		level = size
	case t.small:
		level = size / 4 * 3
	case !t.first && t.stage != resident:
		return false
	}
	l, exempt := t.lane, t.first && t.stage == resident
	if l.held > 0 && l.held+t.bytes > size/8 && !exempt || b.heldIn(reserve)+t.bytes > level {
		return false
	}
	markReserve.Hit()
	b.held[reserve][t.share].Add(t.bytes)
	l.held += t.bytes
	t.inReserve = true
	return true
}

func (b *Budget) enqueue(t *slot) {
	b.waiting.Add(1)
	t.since = b.config.Host.Now()
	t.queued = t.lane.queue.PushBack(t)
	if t.lane.turn == nil {
		t.lane.turn = b.rounds[t.stage].PushBack(t.lane)
	}
}

func (b *Budget) dequeue(t *slot) {
	l := t.lane
	l.queue.Remove(t.queued)
	t.queued = nil
	b.waiting.Add(-1)
	if l.queue.Len() == 0 {
		b.rounds[l.stage].Remove(l.turn)
		l.turn = nil
		b.tidy(l)
	}
}

// tidy forgets a lane that holds and awaits nothing.
func (b *Budget) tidy(l *lane) {
	if l.held == 0 && l.queue.Len() == 0 && b.lanes[l.laneKey] == l {
		delete(b.lanes, l.laneKey)
	}
}
