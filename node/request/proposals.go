package request

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/retryqueue"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// maxUrgentBytes is the maximum size of a batch that overtakes other messages to the leader.
var maxUrgentBytes = mark.NewThreshold("request.maxUrgentBytes", 1, 64<<10)

var (
	markProposalsFull = mark.Rare("a proposal is rejected because too many are pending")
	markNeverSent     = mark.New("a proposal times out without having been sent")
	markAppliedLate   = mark.New("a batch is applied after its requests have failed")
	markRetired       = mark.Rare(
		"requests are pending when their member applies its own removal")
	markSuspicionEnded    = mark.Rare("a follower sends its batches once it no longer doubts its log")
	markAppliedInSnapshot = mark.Rare(
		"a received snapshot contains a batch that awaits its response")
)

// Proposals takes this member's own requests to the Raft log. The requests of one turn form one
// batch, so they share the costs of an entry: Raft, the WAL, messages and deduplication.
//
// A leader appends the batch to its log. A follower forwards it to the leader, and retries until
// the batch is applied or one of its callers gives up (see abandoned.go).
type Proposals struct {
	env        *core.Env
	window     *retryqueue.Queue[pendingRequest, core.Applied, batchState]
	appender   *Appender
	leaseIDs   leaseIDGenerator
	ports      *Ports
	hooks      *Hooks
	log        *raftlog.Log
	backlog    *Backlog
	valueReads *valueReads
	// unsynced are the applied requests that wait in respondAfterSync.
	unsynced []*pendingProposal
	// anySent is set once a batch of this run may be in some member's log.
	anySent bool
	// postponed is set while a batch waits for suspect to become false.
	postponed bool
	floor     floorState
	// spareBuffers held the encodings of batches that were applied in this tick. Raft and the
	// network copy an encoding, so fresh memory for each would be a quarter of a put's garbage.
	spareBuffers [][]byte
}

var _ core.Proposer = (*Proposals)(nil)

// pendingRequest is one item to propose. Exactly one of request, change, upgrade and note is set.
type pendingRequest struct {
	request *pb.InternalRaftRequest
	header  *pb.RequestHeader // the request's original header
	traceID uint64            // the request's original ID
	address string            // the client's address, as in core.Priority
	// cancellation signals the caller's cancellation. It is nil for the member's own requests.
	cancellation core.Cancellation
	change       *logentry.MemberChange // a membership change
	upgrade      format.Version         // an upgrade of the cluster's format version
	note         *logentry.Proposal     // the progress of the backup, still without an origin
	// term is the only term in which the proposal may enter the log; 0: any. See ProposeInTerm.
	term uint64
}

// batchState is the state of a batch. Its proposal is encoded once, however often it is sent.
type batchState struct {
	proposal  *logentry.Proposal
	encoded   []byte
	term      uint64 // proposal.term, which is the same for all requests of the batch
	sent      bool   // the batch was sent to a leader, so it may enter the log
	firstTerm uint64 // the term in which it was first sent; no entry of an earlier term contains it
	lastTerm  uint64 // the last term whose leader may append it
}

type (
	proposalBatch   = retryqueue.Batch[pendingRequest, core.Applied, batchState]
	pendingProposal = retryqueue.Request[pendingRequest, core.Applied]
)

// NewProposals returns the write path of a member.
func NewProposals(
	env *core.Env, ports *Ports, hooks *Hooks, log *raftlog.Log, views *state.Views,
	appender *Appender, backlog *Backlog,
) *Proposals {
	p := &Proposals{
		env:        env,
		ports:      ports,
		hooks:      hooks,
		log:        log,
		appender:   appender,
		leaseIDs:   leaseIDGenerator{env: env},
		backlog:    backlog,
		valueReads: newValueReads(env, ports, views, hooks.AwaitValue),
	}
	p.window = retryqueue.New(retryqueue.Options{
		MaxInFlight:  env.Config().Limits.BatchesInFlight,
		MaxSpan:      uint64(env.Config().Limits.BatchesInFlight),
		NumberedFrom: env.Config().Limits.FirstSequence,
		MaxCost:      env.Config().Limits.ProposedBytes,
		MaxRequests:  env.Config().MaxPendingRequests,
		MaxBytes:     env.Config().MaxPendingBytes,
		Timeout:      env.Config().RequestTimeout,
		Retry:        env.ElectionTimeout(),
		Backoff:      true,
	}, p, env.AfterTurn)
	return p
}

// Propose proposes a request, and takes ownership of it. A LeaseGrant without an id gets one here.
//
// done is called once, at the end of this turn or a later one. If Applied.Index is set, the request
// was applied, and the error is its result. Otherwise the outcome is unknown, unless
// CertainlyNotApplied reports true for the error.
func (p *Proposals) Propose(
	priority core.Priority, request *pb.InternalRaftRequest, done func(core.Applied, error),
) {
	if needsReadSet, _ := p.env.Machine().NeedsReadSet(request); needsReadSet {
		r := &optimisticRequest{
			proposals: p,
			priority:  priority,
			request:   request,
			start:     p.env.Now(),
			done:      done,
		}
		r.attempt()
		return
	}
	p.enqueue(priority, request, done)
}

// ProposeChange is Propose for a membership change.
func (p *Proposals) ProposeChange(
	c *logentry.MemberChange, patience core.Cancellation, done func(core.Applied, error),
) {
	p.env.RequestTurn()
	p.window.Add(p.env.Now(), core.InternalPriority,
		pendingRequest{change: c, cancellation: patience}, 0, done)
}

// Flush batches the queued requests and sends them, as far as the window allows.
func (p *Proposals) Flush() {
	if p.belowFloor() {
		p.raiseToFloor()
		return
	}
	if p.postponed && !p.suspect() {
		markSuspicionEnded.Hit()
		p.postponed = false
		p.window.SendUnsent(p.env.Now())
	}
	// Parked batches go first. They are older than all queued requests, and would otherwise starve.
	p.resubmitParked()
	more := p.window.Flush(p.env.Now())
	if more {
		p.env.RequestTurn()
	}
}

// CanFlush reports whether Flush would send a batch.
func (p *Proposals) CanFlush() bool { return p.window.CanFlush() && !p.belowFloor() }

// BeginTerm fails the term-scoped proposals, and sends the other batches to the new leader.
func (p *Proposals) BeginTerm() {
	p.window.FailInTerm(ErrTermChanged)
	if p.env.Leader() != 0 {
		p.window.ResendAll(p.env.Now())
	}
}

// Tick times out requests, and resends the batches that may have been lost.
func (p *Proposals) Tick() {
	p.spareBuffers = nil
	p.warnIfBelowFloor()
	p.expireUnsynced()
	p.window.Tick(p.env.Now())
}

// Stop fails all pending requests, and all later ones.
func (p *Proposals) Stop() {
	p.valueReads.window.StopWith(core.ErrStopped)
	p.failUnsynced()
	p.window.Stop(func(b *proposalBatch) error {
		if b == nil || !b.State.sent {
			return core.ErrNotProposable
		}
		return core.ErrStopped
	})
}

// Retire fails the pending requests of a member that has applied its own removal. They certainly
// have no effect: its earlier batches have had their responses, and later ones are not applied.
// Membership changes are exempt, because the response to an applied change is delayed until its
// commit index is durable, or until the removed member exits.
func (p *Proposals) Retire() {
	markRetired.HitIf(p.window.Len() > 0)
	p.window.Stop(func(b *proposalBatch) error {
		if b != nil && b.Requests()[0].Payload.change != nil {
			return nil
		}
		return core.ErrNotProposable
	})
}

// Respond delivers the results of this member's batch that was applied at index.
func (p *Proposals) Respond(sequence, index uint64, results []statemachine.Result) {
	b := p.window.FindAny(sequence)
	if b == nil {
		markAppliedLate.Hit()
		return
	}
	term := p.env.Term()
	applied := func(i int) core.Applied {
		return core.Applied{
			Response: results[i].Response,
			Index:    index,
			Position: uint32(i),
			Term:     term,
		}
	}
	for n := range b.Requests() {
		r := &b.Requests()[n]
		i := r.Position()
		if results[i].Unread != nil {
			p.respondAfterRead(*r, results[i].Unread, applied(i))
		}
		if needsLocalSync(r, &results[i]) {
			p.respondAfterSync(*r, applied(i))
		}
	}
	if b.State.proposal.Change == nil { // the leader may still have a change in its queue
		p.spareBuffers = append(p.spareBuffers, mark.Recycle(b.State.encoded))
	}
	requests := p.window.Finish(b)
	if !p.env.TurnRequested() && p.window.Queued() {
		p.env.RequestTurn() // the window now has capacity for the queued requests
	}
	p.env.AfterTurn(func() {
		for n := range requests {
			r := &requests[n]
			i := r.Position()
			done := r.Done
			a := applied(i)
			err := results[i].Err
			if results[i].Unread != nil || needsLocalSync(r, &results[i]) {
				continue // responds later
			}
			if c := r.Payload.request.GetCompaction(); c.GetPhysical() && err == nil {
				p.hooks.AwaitCompaction(c.GetRevision(), func() { done(a, err) })
				continue
			}
			done(a, err)
		}
	})
}

// SnapshotInstalled fails this member's batches that a received snapshot already contains. They
// were applied, but their results are unknown. A snapshot keeps no record of a removed member's
// batches, so all of them fail.
func (p *Proposals) SnapshotInstalled() {
	removed := p.env.Machine().Removed(uint64(p.env.ID()))
	for b := range p.window.All {
		if removed || p.env.Machine().Seen(uint64(p.env.ID()), p.env.Incarnation(), b.Number()) {
			markAppliedInSnapshot.Hit()
			p.window.Fail(b, rpctypes.ErrGRPCTimeout)
		}
	}
}

// Pending counts the unanswered proposals of this member.
func (p *Proposals) Pending() int { return p.window.Len() }

// Failures counts the proposals whose outcome was not seen in time.
func (p *Proposals) Failures() uint64 { return p.window.Failures() }

// StartValueReads starts the next disk read that a write waits for.
func (p *Proposals) StartValueReads() { p.valueReads.window.Flush(p.env.Now()) }

// TickValueReads times out the disk reads that writes wait for.
func (p *Proposals) TickValueReads() { p.valueReads.window.Tick(p.env.Now()) }

// CanJoin implements window.Sender. A batch is limited in requests and in bytes.
func (p *Proposals) CanJoin(b *proposalBatch, r *pendingProposal) bool {
	first := &b.Requests()[0].Payload
	full := len(b.Requests()) >= p.env.Config().MaxBatchRequests ||
		b.Bytes()+r.Bytes > p.env.Config().MaxBatchBytes
	return !full && !first.needsOwnProposal() && !r.Payload.needsOwnProposal() &&
		first.term == r.Payload.term
}

// Send implements window.Sender. A leader appends the batch to its log, and a follower forwards it.
// The batch waits while there is no leader, or while a follower's data may be an old copy.
func (p *Proposals) Send(b *proposalBatch) bool {
	if b.Class() != retryqueue.InTerm {
		if p.suspect() || p.env.Leader() == 0 {
			p.postponed = p.postponed || p.suspect()
			return false
		}
		sendable := p.dropAbandoned(b)
		if !sendable {
			return false
		}
	}
	if b.State.proposal == nil {
		p.retryMissingReadSets(b)
		if b.Done() {
			return false
		}
		p.encodeBatch(b)
	}
	p.anySent = true
	switch {
	case b.Class() == retryqueue.InTerm:
		return p.sendInTerm(b)
	case p.env.IsLeader():
		appended := p.appender.appendBatch(b.State.proposal, b.State.encoded)
		if !appended {
			return false
		}
	default:
		msg := forward{term: p.env.Term(), batch: b.State.encoded}
		msg.send(p.ports.Network, p.env.Leader(), networkClass(b))
	}
	if !b.State.sent {
		b.State.sent = true
		b.State.firstTerm = p.env.Term()
	}
	b.State.lastTerm = p.env.Term()
	return true
}

// suspect reports that this member is a follower whose data may be an old copy.
func (p *Proposals) suspect() bool { return p.hooks.LogSuspect() && !p.env.IsLeader() }

// MayBeLost implements window.Sender. A batch that a leader appends to its own log is not lost.
func (p *Proposals) MayBeLost() bool { return !p.env.IsLeader() }

// TimeoutError implements window.Sender. A request that was never sent was certainly not applied.
func (p *Proposals) TimeoutError(start port.Instant, b *proposalBatch) error {
	switch {
	case b == nil || !b.State.sent:
		markNeverSent.Hit()
		return core.ErrNotProposed
	case p.env.Leader() == 0 || p.env.LeaderLostAt() >= start:
		return rpctypes.ErrGRPCTimeoutDueToLeaderFail
	}
	return rpctypes.ErrGRPCTimeout
}

// enqueue queues a request for the next batch, or rejects it.
func (p *Proposals) enqueue(
	priority core.Priority, request *pb.InternalRaftRequest, done func(core.Applied, error),
) {
	if p.env.Stopping() || p.env.Err() != nil {
		p.env.AfterTurn(func() { done(core.Applied{}, core.ErrNotProposable) })
		return
	}
	if g := request.GetLeaseGrant(); g != nil && g.GetID() == 0 {
		g.ID = p.leaseIDs.next()
	}
	size := logentry.RequestSize(request)
	if !priority.FollowUp && !p.window.Admits(priority, size) {
		markProposalsFull.Hit()
		p.backlog.recordRejection(priority)
		p.env.AfterTurn(func() { done(core.Applied{}, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	p.env.RequestTurn()
	p.window.Add(p.env.Now(), priority, newPendingRequest(priority, request), size, done)
}

// encodeBatch builds and encodes the proposal of a batch.
func (p *Proposals) encodeBatch(b *proposalBatch) {
	o := logentry.Origin{
		Proposer:    uint64(p.env.ID()),
		Incarnation: p.env.Incarnation(),
		Sequence:    b.Number(),
	}
	var e *logentry.Proposal
	first := &b.Requests()[0].Payload
	switch {
	case first.upgrade != 0:
		e = &logentry.Proposal{Origin: o, Raise: first.upgrade}
	case first.note != nil:
		e = first.note
		e.Origin = o
	case first.change != nil:
		e = logentry.NewChange(o, first.change, p.env.Machine().Format())
	default:
		requests := make([]*pb.InternalRaftRequest, len(b.Requests()))
		for i := range b.Requests() {
			requests[i] = b.Requests()[i].Payload.restoredRequest()
		}
		e = p.newProposal(o, b, requests)
		if p.env.Machine().DueGap().Due {
			e.Gap = p.env.ChooseGap(time.UnixMilli(e.UnixMs))
		}
	}
	b.Seal()
	var buffer []byte
	if last := len(p.spareBuffers) - 1; last >= 0 {
		buffer = p.spareBuffers[last]
		p.spareBuffers = p.spareBuffers[:last]
	}
	encoded := e.EncodeInto(buffer, p.env.Machine().Format())
	b.State = batchState{proposal: e, encoded: encoded, term: first.term}
}

// newProposal returns the proposal for a batch of requests. It also records the time and the
// clients' addresses, for operators.
func (p *Proposals) newProposal(
	o logentry.Origin, b *proposalBatch, requests []*pb.InternalRaftRequest,
) *logentry.Proposal {
	if p.ports.WallClock == nil {
		return logentry.NewBatch(o, requests)
	}
	address := func(i int) string { return b.Requests()[i].Payload.address }
	return logentry.NewNotedBatch(o, requests, p.ports.WallClock.Date().UnixMilli(), address)
}

// respondAfterRead responds to an applied request once the values of its response are read from
// disk. If the read times out, the caller gets an ordinary timeout error.
func (p *Proposals) respondAfterRead(
	r pendingProposal, unread *statemachine.Unread, a core.Applied,
) {
	priority := core.Priority{Client: r.Client(), Cancellation: r.Payload.cancellation}
	p.valueReads.loadResponse(priority, unread, func(err error) {
		if valueErr, ok := err.(*store.ValueError); ok {
			header := a.Response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
			err = &lostResponseError{header.GetRevision(), valueErr}
		}
		if err != nil {
			a = core.Applied{}
		}
		r.Done(a, err)
	})
}

func newPendingRequest(priority core.Priority, r *pb.InternalRaftRequest) pendingRequest {
	return pendingRequest{
		request:      r,
		header:       r.Header,
		traceID:      r.ID,
		address:      priority.Address,
		cancellation: priority.Cancellation,
	}
}

// restoredRequest restores the request's header and ID, and returns the request. Building an
// proposal strips both from the request, which may later move to a second batch.
func (p *pendingRequest) restoredRequest() *pb.InternalRaftRequest {
	p.request.Header = p.header
	p.request.ID = p.traceID
	return p.request
}

// needsOwnProposal reports whether the request needs a proposal of its own.
func (p *pendingRequest) needsOwnProposal() bool { return p.request == nil }

// networkClass returns the network priority with which a batch is forwarded.
func networkClass(b *proposalBatch) port.Class {
	if b.Class() == retryqueue.Urgent && b.Bytes() <= maxUrgentBytes.Get() {
		return port.Urgent
	}
	return port.Normal
}

// CertainlyNotApplied reports whether a request that failed with err, and with Applied.Index zero,
// has had no effect and never will. It covers the errors of proposals and of membership changes.
func CertainlyNotApplied(err error) bool {
	for _, certain := range [...]error{
		rpctypes.ErrGRPCRequestTooManyRequests,
		core.ErrNotProposed,
		core.ErrNotProposable,
		rpctypes.ErrGRPCUnhealthy,
		rpctypes.ErrGRPCLearnerNotReady,
		statemachine.ErrNotEnoughStarted,
		statemachine.ErrContended,
	} {
		if errors.Is(err, certain) {
			return true
		}
	}
	return false
}

// lostResponseError is the error of a write that was applied, but whose response needs a lost
// value.
type lostResponseError struct {
	revision int64
	value    *store.ValueError
}

func (e *lostResponseError) Error() string {
	return fmt.Sprintf("the write was applied at revision %d, do not retry it; only its response "+
		"is lost: %v", e.revision, e.value)
}

func (e *lostResponseError) Unwrap() error { return e.value }

// GRPCStatus returns a code that no client retries automatically.
func (e *lostResponseError) GRPCStatus() *status.Status {
	return status.New(codes.DataLoss, "detcd: "+e.Error())
}
