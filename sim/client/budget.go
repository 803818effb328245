package client

import (
	"errors"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// In runs with scarce memory each member has a serve.Budget so small that calls wait for it.

const (
	// Budget sizes, in multiples of budget.small. The steady state has an ample budget, as no
	// request may be refused then.
	defaultBudget, lowMemoryBudget, steadyBudget = 32, 12, 1 << 16
	// stallTimeout is shorter than some clients' stalls.
	stallTimeout = time.Second

	invariantBudget       = "calls hold no more memory than the budget, and return all of it"
	invariantReserved     = "the memory of a response is reserved before it is made"
	invariantMemoryWait   = "a call waits for memory only while another one holds it"
	invariantSmallCalls   = "a small call does not wait behind large ones"
	invariantUploads      = "an upload is refused only if there is no memory for it to wait"
	invariantStalledReads = "a stalled read does not keep memory for which others wait"
	invariantEviction     = "only a call whose client has stalled is ended to free memory"
)

// budget is the memory budget of one process. It is zero in runs without one.
type budget struct {
	*serve.Budget
	small int64
	// maxSize is the pool's peak size, and maxCallBytes the peak reservation of one call.
	maxSize, maxCallBytes int64
}

func (rt *callRuntime) initBudget() {
	small := int64(rt.clients.Setup.Limits.LargeResponseBytes / 2)
	if small == 0 {
		return
	}
	rt.budget.small = small
	rt.budget.Budget = serve.NewBudget(serve.BudgetConfig{
		Host: rt.Host, SmallBytes: small, StallTimeout: stallTimeout,
		Fits: func(int64) bool { return !rt.clients.MemoryShort },
	})
	rt.checkBudget()
}

func (b *budget) usage() (sum, size int64) {
	for s := serve.Calls; s <= serve.Buffers; s++ {
		used, pool := b.Usage(s)
		sum, size = sum+used, pool
	}
	return sum, size
}

// checkBudget checks the budget's accounting against that of the calls, and resizes the budget for
// the current phase.
func (rt *callRuntime) checkBudget() {
	b := &rt.budget
	if b.Budget == nil {
		return
	}
	reserved, _ := b.usage()
	var held, releasable int64
	for _, c := range rt.conns {
		held += c.Reserved()
		b.maxCallBytes = max(b.maxCallBytes, rt.clients.transport.maxRequestBytes) // an upload has no call yet
	}
	anyWaiting := false
	for _, l := range rt.links { // a sum is independent of map order
		m := l.front.Call.Memory()
		held += m.Total
		if anyWaiting = anyWaiting || m.Waits; !m.Waits || m.Response > 0 {
			releasable += m.Total
		}
		b.maxCallBytes = max(b.maxCallBytes, m.Total)
	}
	// Each stage may exceed the pool by one claim, and so may writes and their unread responses.
	if reserved != held || reserved > b.maxSize*5/4+5*b.maxCallBytes {
		rt.failBudget(invariantBudget, "%d of %d bytes are reserved, and calls hold %d",
			reserved, b.maxSize, held)
	}
	if anyWaiting && releasable == 0 {
		rt.failBudget(invariantMemoryWait, "every call that holds memory is waiting for more")
	}
	for _, l := range rt.activeCalls() {
		m := l.front.Call.Memory()
		blocks := m.Response > 0 && anyWaiting && l.stalledAt != 0 && !l.front.Call.Writes()
		if !blocks || l.blocking.stalledAt != l.stalledAt {
			l.blocking = blockingStall{stalledAt: l.stalledAt, since: rt.runTime}
		} else if rt.runTime-l.blocking.since > 2*stallTimeout {
			rt.fail(l, invariantStalledReads, "it has blocked other calls for %v", rt.runTime-l.blocking.since)
		}
	}
	size := defaultBudget * b.small
	if rt.clients.MemoryShort {
		size = lowMemoryBudget * b.small
	}
	if rt.clients.Healed || rt.clients.FaultFree.On {
		size = steadyBudget * b.small
	}
	b.Resize(size)
	b.maxSize = max(b.maxSize, size)
}

// checkSmallCallWait checks that a small read waits only while the reserve is in use.
func (rt *callRuntime) checkSmallCallWait(l *Link) {
	m := l.front.Call.Memory()
	if m.Waits && m.AwaitedShare == serve.SmallReads && rt.budget.ReserveUsed() == 0 {
		rt.fail(l, invariantSmallCalls, "it waits for memory, and the reserve is unused")
	}
}

// receiveChecked calls receive, and checks that no upload is refused with half the budget free.
func (rt *callRuntime) receiveChecked(receive func()) {
	b := &rt.budget
	if b.Budget == nil {
		receive()
		return
	}
	refused := b.Refused.Load()
	before, size := b.usage()
	receive()
	if after, _ := b.usage(); b.Refused.Load() > refused && max(before, after) < size/2 {
		rt.failBudget(invariantUploads, "%d of %d bytes are reserved", after, size)
	}
}

// blockingStall records since when, in waitTracker.runTime, a call's stall has blocked others.
type blockingStall struct {
	stalledAt port.Instant
	since     time.Duration
}

func (rt *callRuntime) holdsResponses() bool {
	for _, s := range []serve.Share{serve.Writes, serve.SmallReads, serve.LargeReads} {
		if used, _ := rt.budget.Usage(s); used > 0 {
			return true
		}
	}
	return false
}

func (rt *callRuntime) failBudget(invariant, format string, args ...any) {
	rt.clients.Failf(invariant, rt.process.Replica.Name+": "+format, args...)
}

// Request implements serve.Transport.
func (l *Link) Request() (size int64, reserved serve.Reservation) { return l.front.Request() }

// Progress implements serve.Transport. A message advances only in Push.
func (l *Link) Progress() (sent int64, blocked bool) { return 0, true }

// isMemoryError reports whether err comes from the budget, and so is independent of the state.
func isMemoryError(err error) bool {
	return errors.Is(err, call.ErrMemory) || errors.Is(err, serve.ErrStalled)
}

// checkReserved checks that memory is reserved for key-values or events of this size.
func (l *Link) checkReserved(bytes int) {
	b := &l.runtime.budget
	if b.Budget != nil && int64(bytes) > b.small/64 && l.front.Call.Memory().Response == 0 {
		l.runtime.fail(l, invariantReserved, "it sends %d bytes without a reservation", bytes)
	}
}

// checkEviction checks that only a stalled read ends with ErrStalled, and only a stalled write with
// ErrResponseDropped.
func (l *Link) checkEviction(err error) {
	if !errors.Is(err, serve.ErrStalled) && !l.dropped {
		return
	}
	stalled := l.runtime.Now().Sub(l.stalledAt)
	if l.front.Call.Writes() != l.dropped || l.stalledAt == 0 || stalled < stallTimeout {
		l.runtime.fail(l, invariantEviction, "it was evicted after %v (write: %v)", stalled, l.front.Call.Writes())
	}
}
