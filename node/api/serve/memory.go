package serve

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
)

// ErrStalled ends a read or a watch whose client has stopped reading. It can be retried.
var ErrStalled = status.Error(codes.Unavailable, "detcd: the client stopped reading this "+
	"response while other requests were waiting for memory; retry")

// ErrResponseDropped ends a write whose unread response blocks other writes. No client retries its
// code automatically.
var ErrResponseDropped = status.Error(codes.DataLoss, "detcd: the write was applied, do not "+
	"retry it; the client stopped reading its response while other writes were waiting for memory")

// callMemory holds a call's reservations. Call.finish releases all of them.
type callMemory struct {
	// response may be awaited, or granted and not used yet.
	request, response Reservation
	// backlog, unless nil, is for the next long step of a watch stream. It stays queued while the
	// stream sends new events.
	backlog *Reservation
	// decoded, unless nil, is for a request that grows when it is decoded.
	decoded *Reservation
	// copyBytes is the additional memory that the request takes if it is proposed.
	copyBytes int64
	// isStream is set if the call counts in Budget.streams or, with isKeepAlive, in keepAlives.
	isStream, isKeepAlive bool
	// delayCount counts the write's waits for storage, and delayed is set during one.
	delayCount uint8
	delayed    atomic.Bool
}

func (m *callMemory) release(b *Budget) {
	if m.isKeepAlive {
		b.keepAlives.Add(-1)
	} else if m.isStream {
		b.streams.Add(-1)
	}
	m.releaseDecoded()
	m.releaseBacklog()
	m.response.Release()
	m.request.Release()
}

// parkUpload parks the memory of a large request (see Reservation.park). It is for a call that may
// wait forever, for its client or for other clients.
func (m *callMemory) parkUpload() {
	if m.request.stage == upload {
		m.request.park()
	}
	if m.decoded != nil {
		m.decoded.park()
	}
}

func (m *callMemory) releaseDecoded() {
	if m.decoded != nil {
		m.decoded.Release()
	}
}

func (m *callMemory) decodedBytes() int64 {
	if m.decoded == nil {
		return 0
	}
	return m.decoded.Bytes()
}

func (m *callMemory) releaseBacklog() {
	if m.backlog != nil {
		m.backlog.Release()
	}
}

var (
	markRequestRefused = mark.Rare("a request is refused for lack of memory")
	markTooLarge       = mark.New("a response is refused, as it is larger than the free memory")
	markGrown          = mark.Rare("a response has grown while its call waited for memory")
)

// CallMemory describes a call's reservations.
type CallMemory struct {
	// Total is all memory that the call holds, and Response the part for its current response.
	Total, Response int64
	// ResponseShare is the share that Response is charged to. It is meaningless if Response is 0.
	ResponseShare Share
	// Waits reports that the call is queued for AwaitedShare.
	Waits        bool
	AwaitedShare Share
}

// Memory returns the call's reservations. Only the call's runner may use it.
func (c *Call) Memory() CallMemory {
	m := &c.memory
	usage := CallMemory{
		Total:    m.request.Bytes() + m.decodedBytes() + m.response.Bytes(),
		Response: m.response.Bytes(),
	}
	if m.response.Held() {
		usage.ResponseShare = m.response.share
	}
	if m.backlog != nil {
		usage.Total += m.backlog.Bytes()
	}
	if read := c.permit.read; read != nil {
		usage.Total += read.memory.Bytes()
	}
	for _, r := range []*Reservation{m.decoded, m.backlog, &m.response} {
		if r != nil && r.Waits() {
			usage.Waits = true
			usage.AwaitedShare = r.share
		}
	}
	return usage
}

// Evict implements Owner.
func (c *Call) Evict() {
	c.evicted.Store(true)
	c.Wake()
}

// chargeRequest charges the request that was just received. It is in memory already, so waiting
// would save nothing. priority lifts the limit per client. It is called again if the message's
// size, or callMemory.decoded, has changed.
func (c *Call) chargeRequest(priority bool) error {
	b, m := c.runtime.Budget, &c.memory
	size, reserved := c.link.Request()
	if reserved.budget != nil {
		m.request = reserved
	}
	if b == nil {
		return nil
	}
	if !b.isPrepaid(size) {
		m.copyBytes = writeCopies * size
	}
	claim := b.RequestClaim(size)
	if m.decodedBytes() > 0 { // that includes the message
		claim = b.RequestClaim(0)
	}
	if m.request.Bytes() >= claim.Bytes {
		m.request.Shrink(jsonRequestCopies * claim.Bytes) // its length may have been unknown
		return nil
	}
	m.request.Release() // it has grown
	claim.Client = c.client
	if priority {
		claim.Mode = Exempt
	}
	if b.Reserve(&m.request, claim) {
		return nil
	}
	b.Refuse(c.client, claim.Bytes)
	return core.ErrNotProposable
}

// jsonRequestCopies bounds the copies of a request that a transport keeps during its call.
const jsonRequestCopies = 5

// admitStream admits a call that may never end, and so is not charged to the pool. It suffices that
// the estimate for all streams fits, or that BudgetConfig.Fits finds free memory. The estimate
// assumes a connection per stream, and the measurement may be stale.
//
// Keep-alives have an allowance of their own, even in a full member: their leases would expire.
func (c *Call) admitStream() error {
	b := c.runtime.Budget
	if b == nil {
		return nil
	}
	c.memory.releaseDecoded()
	_, c.memory.isKeepAlive = c.job.(*keepAliveJob)
	c.memory.isStream = true
	bytes := b.config.SmallBytes / streamDivisor
	count, allowance := &b.streams, b.ceiling.Load()/2
	if c.memory.isKeepAlive {
		count, allowance = &b.keepAlives, b.hardLimit()/2
	}
	streams := count.Add(1)
	if streams*bytes <= allowance || b.config.Fits == nil || b.config.Fits(bytes) {
		return nil
	}
	b.Refuse(c.client, bytes)
	return call.ErrStreamMemory
}

// callReserver implements call.Reserver.
type callReserver Call

// Reserve implements call.Reserver.
func (r *callReserver) Reserve(bytes int64, write bool) error {
	c := (*Call)(r)
	b, m := c.runtime.Budget, &c.memory
	claim := c.responseClaim(bytes, Wait)
	if write {
		claim.Share = Writes
		claim.Bytes += m.copyBytes
	}
	if b.isPrepaid(claim.Bytes) {
		m.response.Release()
		return nil
	}
	if b.fits(bytes) {
		if !c.ensureReserved(&m.response, claim) || write && c.delayWrite() {
			return call.ErrMemoryWait
		}
		m.response.Shrink(claim.Bytes)
		if excess := bytes - m.response.bytes; excess <= 0 || b.fits(b.used.Load()+excess) {
			return nil
		}
	}
	markTooLarge.Hit()
	m.response.Release()
	b.Refuse(c.client, bytes)
	return call.ErrMemory
}

// A write is delayed at most maxWriteDelays times, each for 1/delaysPerTimeout of the stall
// timeout. That is 3 s by default: the disk may hang, and etcdctl waits only 5 s.
const maxWriteDelays, delaysPerTimeout = 150, 250

var markWriteDelayed = mark.Rare("a large write waits for storage to catch up")

// delayWrite throttles a bulk load to the speed of storage. Otherwise unwritten values would fill
// the memory, and a WAL too large to replay would raise NOSPACE for all clients.
func (c *Call) delayWrite() bool {
	runtime, m := c.runtime, &c.memory
	large := m.request.share == Writes || runtime.Budget.IsLarge(m.copyBytes/writeCopies)
	if !large || m.delayCount == maxWriteDelays || !runtime.Member.Status().Backpressure {
		return false
	}
	markWriteDelayed.Hit()
	m.delayCount++
	m.delayed.Store(true)
	runtime.Host.After(runtime.Budget.config.StallTimeout/delaysPerTimeout, func() {
		m.delayed.Store(false)
		c.Wake()
	})
	return true
}

// Release implements call.Reserver.
func (r *callReserver) Release() { r.memory.response.Release() }

func (c *Call) responseClaim(bytes int64, mode Mode) Claim {
	claim := Claim{Share: SmallReads, Bytes: bytes, Mode: mode, Client: c.client, Owner: c}
	if c.runtime.Budget.IsLarge(bytes) {
		claim.Share = LargeReads
	}
	return claim
}

// ensureReserved reports whether r holds the claim. If the claim is queued, the call is woken
// later.
func (c *Call) ensureReserved(r *Reservation, claim Claim) (held bool) {
	b := c.runtime.Budget
	switch {
	case r.Held() && r.claimed() >= claim.Bytes:
		return true
	case r.Waits():
		return false
	case r.Held():
		// The call has already waited once. The margin keeps a growing range from waiting forever.
		markGrown.Hit()
		r.Release()
		claim.Bytes += claim.Bytes / 8
		if claim.Mode == Wait {
			claim.Mode = WaitFirst
		}
	}
	return b.Reserve(r, claim)
}

// stall is called when the response cannot be pushed any further.
func (c *Call) stall() {
	m := &c.memory
	if m.backlog != nil && m.backlog.Held() {
		m.backlog.Release() // it is useless until the client reads again
	}
	if m.isStream {
		m.releaseDecoded() // likewise; it is for the next request
	}
	if c.runtime.Budget == nil || c.effort == call.Backup { // a backup holds almost no memory
		m.parkUpload()
		return
	}
	sent, blocked := c.link.Progress()
	if c.hasEffect && (!c.isWrite || !blocked) {
		m.parkUpload()
		m.response.park()
		return
	}
	if !blocked {
		return
	}
	if !c.stalled {
		c.stalled = true
		c.evicted.Store(false) // that was for an earlier stall
	}
	if c.hasEffect {
		if m.request.stage != resident {
			m.request.stallWrite(c, c.client, sent)
		}
		if m.decoded != nil {
			m.decoded.stallWrite(c, c.client, sent)
		}
		m.response.stallWrite(c, c.client, sent)
		return
	}
	m.request.Stall(c, c.client, sent)
	m.response.Stall(c, c.client, sent)
}

// confirmStall reports whether an evicted call is still overdue by its latest progress. A call is
// not woken while the other streams of its connection have their turns.
func (c *Call) confirmStall() bool {
	c.stall()
	m := &c.memory
	return m.request.overdue() || m.response.overdue() || m.decoded != nil && m.decoded.overdue()
}

// resume is called when the response moves.
func (c *Call) resume() {
	if m := &c.memory; c.stalled {
		c.stalled = false
		m.request.Resume()
		m.response.Resume()
		if m.decoded != nil {
			m.decoded.Resume()
		}
	}
}
