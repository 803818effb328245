package serve

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
)

// ErrStalled ends a read or a watch whose client has stopped reading. It can be retried.
var ErrStalled = status.Error(codes.Unavailable, "detcd: the client stopped reading this "+
	"response while other requests were waiting for memory; retry")

// Meter is what a Link implements for a Budget. Without it, a request counts as empty, and a
// stalled response as making no progress.
type Meter interface {
	// Request returns the size of the message that Receive has returned, and hands over what the
	// transport has reserved for it.
	Request() (size int64, reserved Reservation)
	// Progress returns how many bytes the client has taken. blocked is false if a stalled Push waits
	// for something other than the client.
	Progress() (sent int64, blocked bool)
}

// memory is what a call has of the budget. Call.finish releases all of it.
type memory struct {
	// response may be awaited, or granted and not used yet.
	request, response Reservation
	// backlog, unless nil, is for the next long step of a watch stream. That keeps its turn while
	// the stream sends new events.
	backlog *Reservation
}

func (m *memory) release() {
	m.releaseBacklog()
	m.response.Release()
	m.request.Release()
}

func (m *memory) releaseBacklog() {
	if m.backlog != nil {
		m.backlog.Release()
	}
}

var (
	markRequestRefused = mark.Rare("a request is refused for lack of memory")
	markTooLarge       = mark.New("a response is refused, as it is larger than the free memory")
	markGrown          = mark.Rare("a response has grown while its call waited for memory")
)

// CallMemory is what a call has of the budget.
type CallMemory struct {
	// Total is all that it holds, and Response the part for what it is sending.
	Total, Response int64
	// ResponseShare is that of Response, unless that is 0.
	ResponseShare Share
	// Waits reports that the call is queued for AwaitedShare.
	Waits        bool
	AwaitedShare Share
}

// Memory returns what the call has of the budget. It is for the goroutine that runs the call.
func (c *Call) Memory() CallMemory {
	m := &c.memory
	have := CallMemory{
		Total:    m.request.Bytes() + m.response.Bytes(),
		Response: m.response.Bytes(),
	}
	if m.response.Held() {
		have.ResponseShare = m.response.share.name
	}
	if m.backlog != nil {
		have.Total += m.backlog.Bytes()
	}
	for _, r := range []*Reservation{m.backlog, &m.response} {
		if r != nil && r.Waits() {
			have.Waits = true
			have.AwaitedShare = r.share.name
		}
	}
	return have
}

// Evict implements Owner.
func (c *Call) Evict() {
	c.evicted.Store(true)
	c.Wake()
}

// admit charges the request that has just been received. It is in memory already, so waiting would
// save nothing. urgent lifts the limit per client.
func (c *Call) admit(urgent bool) error {
	b, m := c.carrier.Budget, &c.memory
	var size int64
	if meter, ok := c.link.(Meter); ok {
		size, m.request = meter.Request()
	}
	if b == nil {
		return nil
	}
	claim := b.RequestClaim(size)
	if m.request.covers(b, claim) || m.request.share == &b.shares[Writes] && !b.IsLarge(size) {
		m.request.Shrink(2 * claim.Bytes) // JSON of unknown length has reserved for the largest
		return nil
	}
	m.request.Release() // it was compressed
	claim.Client = c.client
	if urgent {
		claim.Mode = Exempt
	}
	if b.Reserve(&m.request, claim) {
		return nil
	}
	return b.refuse(node.ErrElsewhere)
}

// admitStream charges a stream. It may never end, so it gets only memory that is spare.
func (c *Call) admitStream() error {
	b := c.carrier.Budget
	if b == nil {
		return nil
	}
	claim := b.RequestClaim(0)
	claim.Mode = IfSpare
	if b.fits(b.config.Small/streamPart) && b.Reserve(&c.memory.request, claim) {
		return nil
	}
	return b.refuse(call.ErrStreamMemory)
}

func (b *Budget) refuse(err error) error {
	markRequestRefused.Hit()
	b.Refused.Add(1)
	return err
}

// responder implements call.Reserver.
type responder Call

// Reserve implements call.Reserver.
func (r *responder) Reserve(bytes int64, write bool) error {
	c := (*Call)(r)
	b, m := c.carrier.Budget, &c.memory
	if bytes <= b.config.Small/freePart {
		m.response.Release()
		return nil
	}
	claim := c.responseClaim(bytes, Wait)
	if write {
		claim.Share = Writes
	}
	// If requests filled the share and then waited for it, none would ever proceed.
	mayWait := m.request.share != &b.shares[claim.Share]
	whole := claim
	if !mayWait {
		_, size := b.Usage(claim.Share)
		claim.Bytes = min(bytes, max(size-m.request.bytes, 1)) // alone, the call always fits
		claim.Mode = Exempt
	}
	switch held := c.obtain(&m.response, claim); {
	case !held && mayWait:
		return call.ErrMemoryWait
	case !held:
		return b.refuse(node.ErrElsewhere)
	case !b.allows(whole):
		markTooLarge.Hit()
		m.response.Release()
		return b.refuse(call.ErrMemory)
	}
	m.response.Shrink(bytes)
	return nil
}

// Release implements call.Reserver.
func (r *responder) Release() { r.memory.response.Release() }

func (c *Call) responseClaim(bytes int64, mode Mode) Claim {
	claim := Claim{Share: SmallReads, Bytes: bytes, Mode: mode, Client: c.client, Owner: c}
	if c.carrier.Budget.IsLarge(bytes) {
		claim.Share = LargeReads
	}
	return claim
}

// allows reports whether a response can be made. One that its share cannot hold runs alone.
func (b *Budget) allows(c Claim) bool {
	return !b.IsLarge(c.Bytes) || c.Bytes <= b.shares[c.Share].soft() || b.fits(c.Bytes)
}

// obtain reports whether next holds a claim. If not, and the claim waits, the call is woken.
func (c *Call) obtain(next *Reservation, claim Claim) (held bool) {
	b := c.carrier.Budget
	switch {
	case next.covers(b, claim):
		return true
	case next.Waits():
		return false
	case next.Held():
		// The call has had its turn. The margin keeps a growing range from waiting forever.
		markGrown.Hit()
		next.Release()
		claim.Bytes += claim.Bytes / 8
		if claim.Mode == Wait {
			claim.Mode = WaitFirst
		}
	}
	return b.Reserve(next, claim)
}

// stall is called when the response cannot be pushed any further.
func (c *Call) stall() {
	m := &c.memory
	if m.backlog != nil && m.backlog.Held() {
		m.backlog.Release() // it could not be used before the client reads on
	}
	if c.carrier.Budget == nil || c.effect {
		return
	}
	sent, blocked := int64(0), true
	if meter, ok := c.link.(Meter); ok {
		sent, blocked = meter.Progress()
	}
	if blocked {
		if !c.stalled {
			c.stalled = true
			c.evicted.Store(false) // that was for an earlier stall
		}
		m.request.Stall(c, c.client, sent)
		m.response.Stall(c, c.client, sent)
	}
}

// resume is called when the response moves.
func (c *Call) resume() {
	if m := &c.memory; c.stalled {
		c.stalled = false
		m.request.Resume()
		m.response.Resume()
	}
}
