package client

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/serve"
)

// In runs with scarce memory each member has a serve.Budget so small that calls wait for it.

const (
	// usualBudget and shortBudget are its sizes, in multiples of what counts as small there.
	// Calm times have an ample one, as no request may be refused then.
	usualBudget, shortBudget, calmBudget = 24, 6, 1 << 16
	// stallTimeout is less than some clients stall.
	stallTimeout = time.Second

	promiseBudget  = "calls hold no more memory than the budget, and return all of it"
	promiseCharged = "the memory of a response is reserved before it is made"
	promiseWaits   = "a call waits for memory only while another one holds it"
	promiseStalls  = "a stalled read does not keep memory for which others wait"
	promiseEvicted = "only a read whose client has stalled is ended to free memory"
)

// budget is that of one life of a member. Its zero value is for runs without one.
type budget struct {
	*serve.Budget
	small int64
	sizes [serve.Buffers + 1]int64 // the largest that the shares have been
	// arriving is what connections have reserved for requests that come in pieces.
	arriving int64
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

func (b *budget) resize(bytes int64) {
	b.Resize(bytes)
	for s := range b.sizes {
		_, size := b.Usage(serve.Share(s))
		b.sizes[s] = max(b.sizes[s], size)
	}
}

// checkBudget follows the shortages, and compares the budget's books with those of the calls.
func (k *carrier) checkBudget() {
	b := &k.budget
	if b.Budget == nil {
		return
	}
	var charged int64
	for s := serve.Calls; s <= serve.Buffers; s++ {
		used, _ := b.Usage(s)
		charged += used
	}
	held := b.arriving
	var awaited [serve.Buffers + 1]bool
	for _, l := range k.links { // a sum has no order
		m := l.call.Memory()
		held += m.Total
		awaited[m.AwaitedShare] = awaited[m.AwaitedShare] || m.Waits
	}
	if charged != held {
		k.failBudget(promiseBudget, "%d bytes are reserved, and calls hold %d", charged, held)
	}
	for s, waits := range awaited {
		if used, _ := b.Usage(serve.Share(s)); waits && used == 0 {
			k.failBudget(promiseWaits, "calls wait for share %d, which is empty", s)
		}
	}
	for _, l := range k.open() {
		m := l.call.Memory()
		blocks := m.Response > 0 && awaited[m.ResponseShare] && l.stalledAt != 0 && !l.call.Writes()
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
	b.resize(size)
}

// checkShares follows each run of a call. What was reserved before a shortage may stay.
func (k *carrier) checkShares() {
	b := &k.budget
	for s := serve.Calls; b.Budget != nil && s <= serve.Buffers; s++ {
		used, _ := b.Usage(s)
		if used < 0 || used > b.sizes[s] {
			k.failBudget(promiseBudget, "share %d has %d of %d bytes reserved", s, used, b.sizes[s])
		}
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
func (l *Link) Request() (size int64, reserved serve.Reservation) { return l.requestBytes, reserved }

// Progress implements serve.Meter. A message moves only when Push says so.
func (l *Link) Progress() (sent int64, blocked bool) { return 0, true }

// lacksMemory reports whether an error is the budget's, and so says nothing about the state.
func lacksMemory(err error) bool {
	return errors.Is(err, call.ErrMemory) || errors.Is(err, serve.ErrStalled)
}

// checkCharged is told the size of the key-values or events that are being sent.
func (l *Link) checkCharged(bytes int) {
	b := &l.of.budget
	if b.Budget != nil && int64(bytes) > b.small/64 && l.call.Memory().Response == 0 {
		l.of.fail(l, promiseCharged, "it sends %d bytes, and holds none", bytes)
	}
}

// checkEviction is told how the call ends.
func (l *Link) checkEviction(err error) {
	if !errors.Is(err, serve.ErrStalled) {
		return
	}
	stalled := l.of.Now().Sub(l.stalledAt)
	if l.call.Writes() || l.stalledAt == 0 || stalled < stallTimeout {
		l.of.fail(l, promiseEvicted, "it is ended after %v. It writes: %v", stalled, l.call.Writes())
	}
}

// gatherer implements rpc.Gatherer for a connection, which refuses calls in the midst of their
// requests then. The windows must add up all the same.
type gatherer struct {
	wire   *byteConn
	budget *budget
	held   map[*rpc.Request]*serve.Reservation // ranged only to release all
}

// Gather implements rpc.Gatherer.
func (g *gatherer) Gather(r *rpc.Request, _, size int) (reserved bool, _ *status.Status) {
	number, _ := r.Field(numberField)
	n, err := strconv.Atoi(number)
	if err != nil || g.held[r] != nil || g.wire.of.run.Healed { // a stream, or a later piece
		return true, nil
	}
	memory := new(serve.Reservation)
	if !g.budget.Reserve(memory, g.budget.RequestClaim(int64(size))) {
		g.wire.of.sent[n].turnedAway = true
		return false, status.Convert(node.ErrElsewhere)
	}
	g.held[r] = memory
	g.budget.arriving += memory.Bytes()
	return true, nil
}

// Forget implements rpc.Gatherer.
func (g *gatherer) Forget(r *rpc.Request) {
	if memory := g.held[r]; memory != nil {
		delete(g.held, r)
		g.budget.arriving -= memory.Bytes()
		memory.Release()
	}
}

// close releases what is left when the connection is lost.
func (g *gatherer) close() {
	var all []*rpc.Request
	for r := range g.held {
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *rpc.Request) int { return int(a.ID) - int(b.ID) })
	for _, r := range all {
		g.Forget(r)
	}
}
