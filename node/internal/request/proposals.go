package request

import (
	"errors"
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/internal/window"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// CertainlyNotApplied says of an error of Propose or ChangeMembers, with Applied.Index zero, that the request had no effect and never will.
func CertainlyNotApplied(err error) bool {
	for _, certain := range [...]error{rpctypes.ErrGRPCRequestTooManyRequests, core.ErrNotProposed, core.ErrElsewhere, errOlderBuilds, rpctypes.ErrGRPCUnhealthy, rpctypes.ErrGRPCLearnerNotReady, statemachine.ErrNotEnoughStarted} {
		if errors.Is(err, certain) {
			return true
		}
	}
	return false
}

// Proposals are this member's own requests on their way to the log. Requests of one turn become one
// batch. So what an entry costs (raft, the log, messages, the look whether it was applied already)
// is paid once for all of them. A leader puts the batch into its log, a follower sends it to the
// leader, again and again until it sees it applied, or one of its callers has gone (abandoned.go).
type Proposals struct {
	env       *core.Env
	window    *window.Window[proposal, core.Applied, parcel]
	relays    *Appender
	leaseIDs  leaseIDs
	ports     *Ports
	hooks     *Hooks
	writer    *raftlog.Log
	early     early
	crowd     *Backlog
	coldReads *coldReads
	// anySent: a batch of this run may be in some log.
	anySent bool
}

type proposal struct {
	request *pb.InternalRaftRequest // nil: there is a change, a raise or a note
	header  *pb.RequestHeader       // the request's, as it came
	trace   uint64                  // likewise, its ID
	address string                  // of the client; see Rank
	// patience is the caller's; nil: the request is the member's own.
	patience core.Patience
	change   *statemachine.MemberChange // of the members; nil: none
	raise    format.Version             // of the cluster's format version; 0: none
	note     *statemachine.Envelope     // of shipping, without an origin yet; nil: none
	// term is the only one in which it may be put into the log; 0: any. See ProposeInTerm.
	term uint64
	tied bool // it goes into the batch of the one before it, however full that is
}

func newProposal(rank core.Rank, r *pb.InternalRaftRequest) proposal {
	return proposal{request: r, header: r.Header, trace: r.ID, address: rank.Address, patience: rank.Patience}
}

// signed returns the request as it came. A batch takes out what it says of its caller and its trace,
// and it may go into a second one.
func (p *proposal) signed() *pb.InternalRaftRequest {
	p.request.Header, p.request.ID = p.header, p.trace
	return p.request
}

// parcel is the envelope of a flight: encoded once, however often it is sent.
type parcel struct {
	envelope *statemachine.Envelope
	encoded  []byte
	term     uint64 // as proposal.term, which its requests have in common
	left     bool   // sent to any leader: it may be in the log one day
	since    uint64 // the term in which it was first sent to one; no entry of an earlier term has it
	until    uint64 // the last term whose leader may put it into the log
}

type (
	batchFlight = window.Batch[proposal, core.Applied, parcel]
	proposed    = window.Request[proposal, core.Applied]
)

var _ core.Proposer = (*Proposals)(nil)

// NewProposals returns the write path of a member.
func NewProposals(
	c *core.Env, ports *Ports, hooks *Hooks, w *raftlog.Log, v *state.Views, r *Appender, crowd *Backlog,
) *Proposals {
	p := &Proposals{
		env:       c,
		ports:     ports,
		hooks:     hooks,
		writer:    w,
		relays:    r,
		leaseIDs:  leaseIDs{env: c},
		crowd:     crowd,
		coldReads: newColdReads(c, ports, v, hooks.AwaitValue),
	}
	p.window = window.New(window.Options{
		MaxInFlight:  c.Config().Limits.BatchesUnderWay,
		MaxSpan:      uint64(c.Config().Limits.BatchesUnderWay),
		NumberedFrom: c.Config().Limits.NumberedFrom,
		MaxCost:      c.Config().Limits.ProposedBytes,
		MaxRequests:  c.Config().MaxPendingRequests,
		MaxBytes:     c.Config().MaxPendingBytes,
		Timeout:      c.Config().RequestTimeout,
		Retry:        c.ElectionTimeout(),
		Backoff:      true,
	}, p, c.Later)
	return p
}

var markProposalsFull = mark.Rare("a request is refused, as too many wait")

func (p *Proposals) Propose(rank core.Rank, request *pb.InternalRaftRequest, done func(core.Applied, error)) {
	if needs, _ := p.env.Machine().NeedsFindings(request); needs {
		(&dependent{proposals: p, rank: rank, request: request, start: p.env.Now(), done: done}).try()
		return
	}
	p.enqueue(rank, request, done)
}

// enqueue has a request wait for its batch.
func (p *Proposals) enqueue(rank core.Rank, request *pb.InternalRaftRequest, done func(core.Applied, error)) {
	if p.env.Stopping() || p.env.Err() != nil {
		p.env.Later(func() { done(core.Applied{}, core.ErrElsewhere) })
		return
	}
	if g := request.GetLeaseGrant(); g != nil && g.GetID() == 0 {
		g.ID = p.leaseIDs.next()
	}
	size := statemachine.RequestSize(request)
	if !rank.Owed && (!p.window.Admits(rank, size) || len(p.early.list) >= p.env.Config().MaxPendingRequests) {
		markProposalsFull.Hit()
		p.crowd.refuse(rank)
		p.env.Later(func() { done(core.Applied{}, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	p.env.RequestTurn()
	if p.tooEarly(request) {
		p.early.add(p.env.Now(), rank, request, size, done)
		return
	}
	p.window.Add(p.env.Now(), rank, newProposal(rank, request), size, done)
}

// ProposeChange is propose for a change of the members. The cluster's format version must have a place for it.
func (p *Proposals) ProposeChange(c *statemachine.MemberChange, patience core.Patience, done func(core.Applied, error)) {
	p.env.RequestTurn()
	p.window.Add(p.env.Now(), core.InternalRank, proposal{change: c, patience: patience}, 0, done)
}

// alone says whether it is the only one of its envelope.
func (p *proposal) alone() bool { return p.request == nil }

// Flush puts what waits into batches and sends them, as far as there is room.
func (p *Proposals) Flush() {
	p.release()
	p.repack() // first: it is older than all that waits, and would never find room
	if p.window.Flush(p.env.Now()) {
		p.env.RequestTurn()
	}
}

// BeginTerm lets what waits for a leader go on, and gives up what was bound to another term.
func (p *Proposals) BeginTerm() {
	p.window.FailInTerm(ErrTermChanged)
	if p.env.Leader() != 0 {
		p.window.ResendAll(p.env.Now())
	}
}

// Tick sends again what may have been lost, and gives up what took too long.
func (p *Proposals) Tick() {
	p.giveUpEarly()
	p.window.Tick(p.env.Now())
}

// Stop answers everything that waits.
func (p *Proposals) Stop() {
	p.coldReads.window.StopWith(core.ErrStopped)
	p.answerEarly(len(p.early.list), core.ErrElsewhere)
	p.window.Stop(func(f *batchFlight) error {
		if f == nil || !f.State.left {
			return core.ErrElsewhere
		}
		return core.ErrStopped
	})
}

var markRetired = mark.Rare("requests wait in a member as it applies its own removal: they never have an effect")

// Retire answers what waits in a member that has applied its own removal. Nothing that it has proposed has an effect after that, and what had one before is answered. But a
// change of the members may wait for the disk with its answer (answerChange).
func (p *Proposals) Retire() {
	markRetired.HitIf(p.window.Len() > 0)
	p.answerEarly(len(p.early.list), core.ErrElsewhere)
	p.window.Stop(func(f *batchFlight) error {
		if f != nil && f.Requests()[0].Payload.change != nil {
			return nil
		}
		return core.ErrElsewhere
	})
}

// CanJoin implements carrier: a batch is bounded by its requests and its bytes.
func (p *Proposals) CanJoin(f *batchFlight, r *proposed) bool {
	first := &f.Requests()[0].Payload
	full := len(f.Requests()) >= p.env.Config().MaxBatchRequests || f.Bytes()+r.Bytes > p.env.Config().MaxBatchBytes
	return r.Payload.tied || !full && !first.alone() && !r.Payload.alone() && first.term == r.Payload.term
}

// Send implements carrier: it proposes a batch if this member leads, else passes it to the leader; without a leader it waits for one.
func (p *Proposals) Send(f *batchFlight) bool {
	if f.Class() != window.InTerm && p.hooks.LogSuspect() && !p.env.IsLeader() {
		return false
	}
	if f.Class() != window.InTerm && (p.env.Leader() == 0 || !p.weed(f)) {
		return false
	}
	if f.State.envelope == nil {
		if p.sendBackUnfound(f); f.Done() {
			return false
		}
		p.pack(f)
	}
	p.anySent = true
	until := p.env.Term()
	switch {
	case f.Class() == window.InTerm:
		return p.sendBound(f)
	case p.env.IsLeader():
		if !p.relays.add(f.State.envelope, f.State.encoded) {
			return false
		}
	case p.env.Machine().Format() >= format.Departures:
		p.ports.Network.Send(p.env.Leader(), wayOf(f), forward{p.env.Term(), f.State.encoded}.encode())
	default:
		until = math.MaxUint64 // the message may come late, to a leader of any term
		p.ports.Network.Send(p.env.Leader(), wayOf(f), forward{batch: f.State.encoded}.encode())
	}
	if !f.State.left {
		f.State.left, f.State.since = true, p.env.Term()
	}
	f.State.until = max(f.State.until, until)
	return true
}

// urgentBytes is how large a batch is at most that overtakes others on its way to the leader.
const urgentBytes = 64 << 10

// wayOf says which messages a batch overtakes on its way to the leader.
func wayOf(f *batchFlight) port.Class {
	if f.Class() == window.Urgent && f.Bytes() <= urgentBytes {
		return port.Urgent
	}
	return port.Normal
}

// pack makes the envelope of a flight.
func (p *Proposals) pack(f *batchFlight) {
	o := statemachine.Origin{Proposer: uint64(p.env.ID()), Incarnation: p.env.Incarnation(), Sequence: f.Number()}
	var e *statemachine.Envelope
	switch first := &f.Requests()[0].Payload; {
	case first.raise != 0:
		e = &statemachine.Envelope{Origin: o, Raise: first.raise}
	case first.note != nil:
		e = first.note
		e.Origin = o
	case first.change != nil:
		e = statemachine.NewChange(o, first.change, p.env.Machine().Format())
	default:
		requests := make([]*pb.InternalRaftRequest, len(f.Requests()))
		for i := range f.Requests() {
			requests[i] = f.Requests()[i].Payload.signed()
		}
		e = p.batch(o, f, requests)
	}
	f.State = parcel{envelope: e, encoded: e.Encode(p.env.Machine().Format()), term: f.Requests()[0].Payload.term}
}

// batch is the envelope of a flight's requests. Where the cluster's format version has a place for it, it
// also says when they were made and where, for people.
func (p *Proposals) batch(o statemachine.Origin, f *batchFlight, requests []*pb.InternalRaftRequest) *statemachine.Envelope {
	if p.env.Machine().Format() < format.Authors || p.ports.Calendar == nil {
		return statemachine.NewBatch(o, requests)
	}
	return statemachine.NewNotedBatch(o, requests, p.ports.Calendar.Date().UnixMilli(), func(i int) string { return f.Requests()[i].Payload.address })
}

// MayBeLost implements carrier: what a leader has put into its own log is not lost on the way there.
func (p *Proposals) MayBeLost() bool { return !p.env.IsLeader() }

var markNeverLeft = mark.New("a request is given up that has never left its member")

// TimeoutError implements carrier: what never left this member certainly was not applied.
func (p *Proposals) TimeoutError(start port.Instant, f *batchFlight) error {
	switch {
	case f == nil || !f.State.left:
		markNeverLeft.Hit()
		return core.ErrNotProposed
	case p.env.Leader() == 0 || p.env.LeaderLostAt() >= start:
		return rpctypes.ErrGRPCTimeoutDueToLeaderFail
	}
	return rpctypes.ErrGRPCTimeout
}

var markAppliedLate = mark.New("a batch is applied whose requests were given up before")

// Respond answers an own batch that was applied at index.
func (p *Proposals) Respond(sequence, index uint64, results []statemachine.Result) {
	f := p.window.FindAny(sequence)
	if f == nil {
		markAppliedLate.Hit()
		return
	}
	term := p.env.Term()
	answer := func(i int) core.Applied {
		return core.Applied{Response: results[i].Response, Index: index, Position: uint32(i), Term: term}
	}
	for i := range f.Requests() {
		if results[i].Unread != nil {
			p.complete(f.Requests()[i], results[i].Unread, answer(i))
		}
	}
	waiters := p.window.Finish(f)
	if !p.env.TurnRequested() && p.window.Queued() {
		p.env.RequestTurn() // there is room for them now
	}
	p.env.Later(func() {
		for i := range waiters {
			done, a, err := waiters[i].Done, answer(i), results[i].Err
			if results[i].Unread != nil {
				continue
			}
			if c := waiters[i].Payload.request.GetCompaction(); c.GetPhysical() && err == nil {
				p.hooks.AwaitCompaction(c.GetRevision(), func() { done(a, err) })
				continue
			}
			done(a, err)
		}
	})
}

// complete answers a request when the values of its answer are read. If that takes too long, its
// caller is told no more than after any other timeout.
func (p *Proposals) complete(w proposed, unread *statemachine.Unread, a core.Applied) {
	rank := core.Rank{Client: w.Client(), Patience: w.Payload.patience}
	p.coldReads.complete(rank, unread, func(err error) {
		if lost, is := err.(*statemachine.ValueError); is {
			header := a.Response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
			err = &lostAnswer{header.GetRevision(), lost}
		}
		if err != nil {
			a = core.Applied{}
		}
		w.Done(a, err)
	})
}

// lostAnswer is the error of a write that was applied, and whose answer has a value that is lost.
type lostAnswer struct {
	revision int64
	value    *statemachine.ValueError
}

func (e *lostAnswer) Error() string {
	return fmt.Sprintf("the write was applied at revision %d, do not retry it; only its response "+
		"is lost: %v",
		e.revision, e.value)
}

func (e *lostAnswer) Unwrap() error { return e.value }

// GRPCStatus has a code after which no client makes a request again by itself.
func (e *lostAnswer) GRPCStatus() *status.Status {
	return status.New(codes.DataLoss, "detcd: "+e.Error())
}

var markAnswerInSnapshot = mark.Rare("a received snapshot holds a batch whose answer is waited for")

// SnapshotInstalled gives up the own batches that a snapshot from another member already holds: they were applied, but what they answered is not
// known here. Of a removed member the snapshot doesn't say what it holds.
func (p *Proposals) SnapshotInstalled() {
	removed := p.env.Machine().Removed(uint64(p.env.ID()))
	for f := range p.window.All {
		if removed || p.env.Machine().Seen(uint64(p.env.ID()), p.env.Incarnation(), f.Number()) {
			markAnswerInSnapshot.Hit()
			p.window.Fail(f, rpctypes.ErrGRPCTimeout)
		}
	}
}

// Pending counts the unanswered proposals of this member.
func (p *Proposals) Pending() int { return p.window.Len() + len(p.early.list) }

// Failures counts the proposals whose outcome was not seen in time.
func (p *Proposals) Failures() uint64 { return p.window.Failures() }

// StartValueReads starts the next disk read that a write waits for.
func (p *Proposals) StartValueReads() { p.coldReads.gather() }

// TickValueReads times out the disk reads that writes wait for.
func (p *Proposals) TickValueReads() { p.coldReads.window.Tick(p.env.Now()) }

// CanFlush reports whether Flush would send a batch.
func (p *Proposals) CanFlush() bool { return p.window.CanFlush() }
