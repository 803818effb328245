package client

import (
	"errors"
	"time"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/serve"
)

// In runs with scarce memory each member has a serve.Budget so small that calls wait for it.

const (
	// usualBudget and shortBudget are its sizes, in multiples of what counts as small there.
	// Calm times have an ample one, as no request may be refused then.
	usualBudget, shortBudget, calmBudget = 32, 12, 1 << 16
	// stallTimeout is less than some clients stall.
	stallTimeout = time.Second

	promiseBudget  = "calls hold no more memory than the budget, and return all of it"
	promiseCharged = "the memory of a response is reserved before it is made"
	promiseWaits   = "a call waits for memory only while another one holds it"
	promiseSmall   = "a small call does not wait behind large ones"
	promiseUpload  = "an upload is refused only if there is no memory for it to wait"
	promiseStalls  = "a stalled read does not keep memory for which others wait"
	promiseEvicted = "only a read whose client has stalled is ended to free memory"
)

// budget is that of one life of a member. Its zero value is for runs without one.
type budget struct {
	*serve.Budget
	small int64
	// size is the largest that the pool has been, and largest the most that a call has held.
	size, largest int64
}

func (k *carrier) newBudget() {
	small := int64(k.clients.Setup.Limits.LargeAnswer / 2)
	if small == 0 {
		return
	}
	k.budget.small = small
	k.budget.Budget = serve.NewBudget(serve.BudgetConfig{
		Host: k, Small: small, StallTimeout: stallTimeout,
		Fits: func(int64) bool { return !k.clients.MemoryShort },
	})
	k.checkBudget()
}

func (b *budget) charged() (sum, size int64) {
	for s := serve.Calls; s <= serve.Buffers; s++ {
		used, pool := b.Usage(s)
		sum, size = sum+used, pool
	}
	return sum, size
}

// checkBudget follows the shortages, and compares the budget's books with those of the calls.
func (k *carrier) checkBudget() {
	b := &k.budget
	if b.Budget == nil {
		return
	}
	charged, _ := b.charged()
	var held, inCalls int64
	for _, c := range k.conns {
		held += c.Reserved()
		b.largest = max(b.largest, k.clients.bytes.largest) // an upload has no call yet
	}
	awaited := false
	for _, l := range k.links { // a sum has no order
		m := l.front.Call.Memory()
		held += m.Total
		if awaited = awaited || m.Waits; !m.Waits || m.Response > 0 {
			inCalls += m.Total
		}
		b.largest = max(b.largest, m.Total)
	}
	// Each stage may exceed the pool by one claim, and so may writes and their unread responses.
	if charged != held || charged > b.size*5/4+5*b.largest {
		k.failBudget(promiseBudget, "%d of %d bytes are reserved, and calls hold %d",
			charged, b.size, held)
	}
	if awaited && inCalls == 0 {
		k.failBudget(promiseWaits, "all calls that hold memory wait for more")
	}
	for _, l := range k.open() {
		m := l.front.Call.Memory()
		blocks := m.Response > 0 && awaited && l.stalledAt != 0 && !l.front.Call.Writes()
		if !blocks || l.blocking.stall != l.stalledAt {
			l.blocking = blocking{stall: l.stalledAt, since: k.ran}
		} else if k.ran-l.blocking.since > 2*stallTimeout {
			k.fail(l, promiseStalls, "it has done so for %v", k.ran-l.blocking.since)
		}
	}
	size := usualBudget * b.small
	if k.clients.MemoryShort {
		size = shortBudget * b.small
	}
	if k.clients.Healed || k.clients.Calm.On {
		size = calmBudget * b.small
	}
	b.Resize(size)
	b.size = max(b.size, size)
}

// checkWait follows each run of a call.
func (k *carrier) checkWait(l *Link) {
	m := l.front.Call.Memory()
	if m.Waits && m.AwaitedShare == serve.SmallReads && k.budget.ReserveUsed() == 0 {
		k.fail(l, promiseSmall, "it waits for memory, and the reserve is unused")
	}
}

// checkRefusals has a connection receive some bytes.
func (k *carrier) checkRefusals(receive func()) {
	b := &k.budget
	if b.Budget == nil {
		receive()
		return
	}
	refused := b.Refused.Load()
	before, size := b.charged()
	receive()
	if after, _ := b.charged(); b.Refused.Load() > refused && max(before, after) < size/2 {
		k.failBudget(promiseUpload, "%d of %d bytes are reserved", after, size)
	}
}

// blocking is since when, by questions.ran, one stall of a call has held up others.
type blocking struct {
	stall port.Instant
	since time.Duration
}

func (k *carrier) holdsResponses() bool {
	for _, s := range []serve.Share{serve.Writes, serve.SmallReads, serve.LargeReads} {
		if used, _ := k.budget.Usage(s); used > 0 {
			return true
		}
	}
	return false
}

func (k *carrier) failBudget(promise, format string, args ...any) {
	k.clients.Failf(promise, k.res.Seat.Name+": "+format, args...)
}

// Request implements serve.Meter.
func (l *Link) Request() (size int64, reserved serve.Reservation) { return l.front.Request() }

// Progress implements serve.Meter. A message moves only when Push says so.
func (l *Link) Progress() (sent int64, blocked bool) { return 0, true }

// lacksMemory reports whether an error is the budget's, and so says nothing about the state.
func lacksMemory(err error) bool {
	return errors.Is(err, call.ErrMemory) || errors.Is(err, serve.ErrStalled)
}

// checkCharged is told the size of the key-values or events that are being sent.
func (l *Link) checkCharged(bytes int) {
	b := &l.of.budget
	if b.Budget != nil && int64(bytes) > b.small/64 && l.front.Call.Memory().Response == 0 {
		l.of.fail(l, promiseCharged, "it sends %d bytes, and holds none", bytes)
	}
}

// checkEviction is told how the call ends.
func (l *Link) checkEviction(err error) {
	if !errors.Is(err, serve.ErrStalled) {
		return
	}
	stalled := l.of.Now().Sub(l.stalledAt)
	if l.front.Call.Writes() || l.stalledAt == 0 || stalled < stallTimeout {
		l.of.fail(l, promiseEvicted, "it is ended after %v. It writes: %v", stalled, l.front.Call.Writes())
	}
}
