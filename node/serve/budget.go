package serve

import (
	"cmp"
	"slices"
	"time"

	"github.com/detcd/detcd/interleave/atomic"
)

// Share is a part of a Budget. Each kind of memory has its own, so that a call which holds one kind
// never waits for the same kind, and large transfers never delay small ones.
type Share uint8

// Shares of a budget.
const (
	// Calls is the state of calls and streams, including small requests.
	Calls Share = iota
	// Writes is large requests, and the responses of writes. Those are never dropped, so they must
	// not be able to block reads.
	Writes
	// SmallReads and LargeReads are responses to reads, and watch events.
	SmallReads
	LargeReads
	// Buffers is output buffers of connections, which work without them too.
	Buffers
)

// sixteenths are the sizes of the shares.
var sixteenths = [...]int64{Calls: 3, Writes: 4, SmallReads: 1, LargeReads: 7, Buffers: 1}

// BudgetConfig configures a Budget.
type BudgetConfig struct {
	Host Host
	// Bytes is the initial size.
	Bytes int64
	// Small is the size up to which a request or response counts as small; 64 KiB if 0.
	Small int64
	// StallTimeout is how long a client may hold memory without progress while other calls wait for
	// it; 5 s if 0.
	StallTimeout time.Duration
	// Fits reports whether the process has room for memory that the budget does not cover: a
	// response larger than its share, or the connection behind a new stream. Nil means yes.
	Fits func(bytes int64) bool
}

// Budget bounds the memory that the calls of one member hold. DESIGN.md explains the rules. Any
// goroutine may call its methods. A nil Budget grants everything.
type Budget struct {
	// Refused counts requests that were refused for lack of memory, and Evicted stalled transfers
	// that were ended.
	Refused, Evicted atomic.Int64

	config BudgetConfig
	shares [len(sixteenths)]share
}

// NewBudget returns a budget of which nothing is reserved.
func NewBudget(c BudgetConfig) *Budget {
	c.Small = cmp.Or(c.Small, 64<<10)
	c.StallTimeout = cmp.Or(c.StallTimeout, 5*time.Second)
	b := &Budget{config: c}
	for i := range b.shares {
		b.shares[i].budget = b
		b.shares[i].name = Share(i)
		b.shares[i].accounts = map[string]*account{}
	}
	b.Resize(c.Bytes)
	return b
}

// Resize changes the size. What is reserved beyond it stays so until it is released.
func (b *Budget) Resize(bytes int64) {
	for i := range b.shares {
		s := &b.shares[i]
		size := max(bytes/16*sixteenths[i], 4)
		if s.size.Swap(size) != size {
			s.settle(nil, 0)
		}
	}
}

// Usage returns the reserved bytes of a share, and its size.
func (b *Budget) Usage(s Share) (used, size int64) {
	return b.shares[s].used.Load(), b.shares[s].size.Load()
}

// Waiting returns the clients that wait for memory, the longest waiting first.
func (b *Budget) Waiting() (all []Queue) {
	for i := range b.shares {
		all = b.shares[i].appendQueues(all)
	}
	slices.SortStableFunc(all, func(a, b Queue) int { return cmp.Compare(b.Oldest, a.Oldest) })
	return all
}

// Mode says what Reserve does if memory is short.
type Mode uint8

// Modes of a Claim.
const (
	// IfSpare fails unless the share has plenty of room. It is for optional memory.
	IfSpare Mode = iota
	// NoWait fails instead of waiting.
	NoWait
	// Exempt is NoWait without the limit per client.
	Exempt
	// Wait queues the claim behind those of its client.
	Wait
	// WaitFirst queues the claim ahead of all others.
	WaitFirst
)

// Claim asks for memory.
type Claim struct {
	Share Share
	Bytes int64
	Mode  Mode
	// Client is whose turn the claim takes.
	Client string
	Owner  Owner
}

// Owner holds a Reservation. Its methods are called without the host's lock, and must not block.
type Owner interface {
	// Wake reports that a claim which had to wait is granted.
	Wake()
	// Evict asks the owner to end its stalled transfer, and to release the memory.
	Evict()
}

// Reserve fills an empty reservation, and reports whether the memory is held. A claim that waits
// stays in r until it is released. A claim is charged three quarters of its share at most.
func (b *Budget) Reserve(r *Reservation, c Claim) (held bool) {
	if b == nil {
		return true
	}
	s := &b.shares[c.Share]
	soft := s.soft()
	if c.Mode != IfSpare {
		c.Bytes = min(c.Bytes, soft)
	}
	for s.waiting.Load() == 0 {
		used := s.used.Load()
		if used+c.Bytes > soft {
			break
		}
		if s.used.CompareAndSwap(used, used+c.Bytes) {
			*r = Reservation{share: s, bytes: c.Bytes}
			return true
		}
	}
	return c.Mode != IfSpare && s.reserve(r, &c)
}

// IsLarge reports whether a request or response of this size counts as large.
func (b *Budget) IsLarge(bytes int64) bool { return b != nil && bytes > b.config.Small }

// RequestClaim returns the claim for a call whose request has this encoded size. The request is in
// memory twice: as it arrived or as a log entry, and decoded.
func (b *Budget) RequestClaim(size int64) Claim {
	c := Claim{Share: Calls, Bytes: b.config.Small/callPart + 2*size, Mode: NoWait}
	if b.IsLarge(size) {
		c.Share = Writes
	}
	return c
}

// Parts of BudgetConfig.Small.
const (
	// callPart is the state of a call. That includes a response of up to freePart, which therefore
	// never waits.
	callPart, freePart = 32, 64
	// progressPart is how much a transfer must move to restart its stall timeout.
	progressPart = 4
	// streamPart is about what a stream and its connection take.
	streamPart = 4
)

func (b *Budget) fits(bytes int64) bool { return b.config.Fits == nil || b.config.Fits(bytes) }

// Reservation is memory that is held or awaited. It belongs to one goroutine at a time, and can be
// moved by assignment. The zero value is empty.
type Reservation struct {
	share *share
	bytes int64
	slot  *slot // nil unless it was made under contention, or has stalled
}

// Held reports whether r has its memory.
func (r *Reservation) Held() bool { return r.share != nil && !r.Waits() }

// Waits reports whether r is queued.
func (r *Reservation) Waits() bool { return r.slot != nil && !r.slot.granted.Load() }

// Bytes returns how much r holds.
func (r *Reservation) Bytes() int64 {
	if r.Waits() {
		return 0
	}
	return r.bytes
}

// Take moves the reservation out of r.
func (r *Reservation) Take() (taken Reservation) {
	taken, *r = *r, Reservation{}
	return taken
}

// covers reports whether r holds all that a claim would be charged.
func (r *Reservation) covers(b *Budget, c Claim) bool {
	s := &b.shares[c.Share]
	return r.Held() && r.share == s && r.bytes >= min(c.Bytes, s.soft())
}

// Shrink releases what a held reservation has beyond so many bytes.
func (r *Reservation) Shrink(bytes int64) {
	if bytes >= r.bytes {
		return
	}
	r.share.used.Add(bytes - r.bytes)
	r.bytes = bytes
	if r.slot != nil || r.share.waiting.Load() > 0 {
		r.share.settle(r.slot, bytes)
	}
}

// Release returns the memory, or ends the wait for it. It leaves r empty.
func (r *Reservation) Release() {
	switch was := r.Take(); {
	case was.share == nil:
	case was.slot != nil:
		was.share.release(was.slot, was.bytes)
	default:
		was.Shrink(0)
	}
}
