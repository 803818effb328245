package serve

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/node/port"
)

// Share is a category of memory use. All shares draw from one pool.
type Share uint8

// Shares of a budget.
const (
	// Calls is the state of calls and streams, including small requests.
	Calls Share = iota
	// Writes is large requests, their copies on the way through Raft, and responses of writes.
	Writes
	// SmallReads and LargeReads are responses to reads, and watch events.
	SmallReads
	LargeReads
	// Buffers is the optional output buffers of connections.
	Buffers
)

// BudgetConfig configures a Budget.
type BudgetConfig struct {
	Host Host
	// Bytes is the initial size.
	Bytes int64
	// SmallBytes is the size up to which a request or response counts as small; 64 KiB if 0.
	SmallBytes int64
	// StallTimeout is how long a client may hold memory without progress while other calls wait for
	// it; 5 s if 0.
	StallTimeout time.Duration
	// Fits reports whether the process has free memory beyond the pool: for a new stream or,
	// without SetCeiling, an oversized response. Nil means yes.
	Fits func(bytes int64) bool
	// Log, unless nil, reports refusals.
	Log port.Logger
}

// Budget is the memory pool of one member's calls. DESIGN.md explains the rules. Any goroutine may
// call its methods. A nil Budget grants everything.
type Budget struct {
	// Refused counts requests that were refused for lack of memory, and Evicted stalled transfers
	// that were ended.
	Refused, Evicted atomic.Int64

	config        BudgetConfig
	size, ceiling atomic.Int64
	// keepAlives counts the keep-alive streams, and streams the other endless calls.
	streams, keepAlives atomic.Int64
	// used is the sum of held, without the reserve.
	used atomic.Int64
	// excess is the memory that an oversized response takes beyond its charge.
	excess atomic.Int64
	held   [reserve + 1][Buffers + 1]atomic.Int64
	// waiting counts queued claims. It rises before used is read, and a release lowers used before
	// it reads waiting, so no wakeup is lost.
	waiting atomic.Int64
	// throttled is the sum of claimQueue.throttled.
	throttled atomic.Int64
	// suspended is the memory of suspended reads: see Call.trySuspend.
	suspended atomic.Int64
	// wakeLevel is the highest value of used at which a waiting claim may fit. Above it, the end of
	// a small call need not visit the queues. It is unlimited while dispatch runs.
	wakeLevel atomic.Int64
	nextLog   atomic.Int64 // a port.Instant

	// The host's lock guards the rest, and every claimState and claimQueue.
	queues        map[queueKey]*claimQueue // never iterated
	roundRobin    [work + 1]list.List      // of the queues with waiters
	stalled       list.List                // of *claimState, the longest stalled first
	timerArmed    bool                     // a timer will check stalled
	nextWakeLevel int64                    // collected by dispatch
}

// NewBudget returns a budget with nothing reserved.
func NewBudget(c BudgetConfig) *Budget {
	c.SmallBytes = cmp.Or(c.SmallBytes, 64<<10)
	c.StallTimeout = cmp.Or(c.StallTimeout, 5*time.Second)
	b := &Budget{config: c, queues: map[queueKey]*claimQueue{}}
	b.size.Store(c.Bytes)
	return b
}

// Resize changes the size. Existing reservations stay until they are released.
func (b *Budget) Resize(bytes int64) {
	if b.size.Swap(bytes) != bytes {
		b.update(func() {})
	}
}

// SetCeiling sets how much all calls may hold while an oversized response exceeds the pool. The
// part beyond the pool's size is the headroom.
func (b *Budget) SetCeiling(bytes int64) {
	previous := b.ceiling.Swap(max(bytes, 1))
	if bytes > previous {
		b.update(func() {})
	}
}

// Usage returns the reserved bytes of a share, and the size of the pool.
func (b *Budget) Usage(s Share) (used, size int64) {
	for stage := range b.held {
		used += b.held[stage][s].Load()
	}
	return used, b.size.Load()
}

// ReserveUsed returns how much of the reserve for small calls is held.
func (b *Budget) ReserveUsed() int64 { return b.heldIn(reserve) }

// Waiting returns the clients that wait for memory, the longest waiting first.
func (b *Budget) Waiting() (all []Queue) {
	host := b.config.Host
	host.Lock()
	defer host.Unlock()
	index := map[string]int{}
	for stage := range b.roundRobin {
		for e := b.roundRobin[stage].Front(); e != nil; e = e.Next() {
			q := e.Value.(*claimQueue)
			if _, known := index[q.client]; !known {
				index[q.client] = len(all)
				all = append(all, Queue{Client: q.client})
			}
			entry := &all[index[q.client]]
			entry.Requests += q.waiters.Len()
			entry.Oldest = max(entry.Oldest, host.Now().Sub(q.waiters.Front().Value.(*claimState).since))
		}
	}
	slices.SortStableFunc(all, func(a, b Queue) int { return cmp.Compare(b.Oldest, a.Oldest) })
	return all
}

// warnInterval limits the rate of warnings.
const warnInterval = 10 * time.Second

// Refuse counts and logs a request refused for lack of memory, as the client's error may not name
// the cause.
func (b *Budget) Refuse(client string, bytes int64) {
	markRequestRefused.Hit()
	b.Refused.Add(1)

	now, next := int64(b.config.Host.Now()), b.nextLog.Load()
	if b.config.Log != nil && now >= next && b.nextLog.CompareAndSwap(next, now+int64(warnInterval)) {
		b.config.Log.Log(port.Warn, "out of memory for requests: refusing some. "+
			"Raise the memory limit, or send fewer large requests at once",
			"client", client, "request-bytes", bytes, "reserved-bytes", b.used.Load(),
			"pool-bytes", b.size.Load(), "refused-total", b.Refused.Load())
	}
}

// Mode selects the behavior of Reserve when memory is short.
type Mode uint8

// Modes of a Claim.
const (
	// IfSpare fails unless much of the pool is free. It is for optional memory.
	IfSpare Mode = iota
	// NoWait fails instead of waiting. It is for memory that is already allocated.
	NoWait
	// Exempt is NoWait without the limit per client.
	Exempt
	// Wait queues the claim behind those of its client.
	Wait
	// WaitFirst may use the reserve, or else queues the claim ahead of all others.
	WaitFirst
)

// Claim is a request for memory.
type Claim struct {
	Share Share
	Bytes int64
	Mode  Mode
	// Client is the account for round-robin scheduling.
	Client string
	Owner  Owner
	// Upload marks a request that is not yet received. Its call may wait again while it holds this.
	Upload  bool
	decoded bool // see ReserveDecoded
	// Connection, unless nil, is a comparable value that gives an upload a queue apart from the
	// client's others. Unrelated programs can share an address.
	Connection any
}

// Owner holds a Reservation. Its methods are called without the host's lock, and must not block.
type Owner interface {
	// Wake reports that a claim which had to wait is granted.
	Wake()
	// Evict requests that the owner end its stalled transfer, and release the memory.
	Evict()
}

// Reserve fills an empty reservation, and reports whether the memory is held. A claim that waits
// stays in r until it is released.
func (b *Budget) Reserve(r *Reservation, c Claim) (held bool) {
	if b == nil {
		return true
	}
	*r = Reservation{budget: b, bytes: c.Bytes, share: c.Share, stage: c.stage()}
	held = b.reserveFast(r, &c)
	if !held && c.Mode != IfSpare {
		held = b.reserveSlow(r, &c)
	}
	if !held && c.Mode < Wait {
		*r = Reservation{}
	}
	return held
}

// IsLarge reports whether a request or response of this size counts as large.
func (b *Budget) IsLarge(bytes int64) bool { return b != nil && bytes > b.config.SmallBytes }

// RequestClaim returns the claim for a call whose request has this encoded size.
func (b *Budget) RequestClaim(size int64) Claim {
	c := Claim{Share: Calls, Bytes: b.config.SmallBytes/callStateDivisor + size, Mode: NoWait}
	if b.IsLarge(size) {
		c.Share = Writes
	} else if b.isPrepaid(size) {
		c.Bytes += writeCopies * size
	}
	return c
}

// writeCopies is how often a leader copies a request: into the log entry, the WAL buffer, the
// messages to two followers, and the store.
const writeCopies = 5

// isPrepaid reports whether RequestClaim covers a response of this size, or a request's copies.
func (b *Budget) isPrepaid(size int64) bool { return size <= b.config.SmallBytes/prepaidDivisor }

// Divisors of BudgetConfig.SmallBytes.
const (
	// callStateDivisor gives the size of a call's state. That includes a response of up to
	// SmallBytes/prepaidDivisor, which therefore never waits.
	callStateDivisor, prepaidDivisor = 32, 64
	// progressDivisor gives the bytes that a transfer must move to restart its stall timeout.
	progressDivisor = 4
	// streamDivisor gives the approximate memory of a stream and its connection.
	streamDivisor = 4
)

// fits reports whether the process can hold this many bytes for calls, even beyond the pool.
func (b *Budget) fits(bytes int64) bool {
	if ceiling := b.ceiling.Load(); ceiling > 0 || bytes <= b.size.Load() {
		return bytes <= max(ceiling, b.size.Load())
	}
	return b.config.Fits == nil || b.config.Fits(bytes)
}
