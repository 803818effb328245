package node

import (
	"errors"
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// CertainlyNotApplied says of an error of Propose or ChangeMembers, with Applied.Index zero, that the request had no effect and never will.
func CertainlyNotApplied(err error) bool {
	for _, certain := range [...]error{rpctypes.ErrGRPCRequestTooManyRequests, ErrNotProposed, ErrElsewhere, errOlderBuilds, rpctypes.ErrGRPCUnhealthy, rpctypes.ErrGRPCLearnerNotReady, statemachine.ErrNotEnoughStarted} {
		if errors.Is(err, certain) {
			return true
		}
	}
	return false
}

// proposals are this member's own requests on their way to the log. Requests of one turn become one
// batch. So what an entry costs (raft, the log, messages, the look whether it was applied already)
// is paid once for all of them. A leader puts the batch into its log, a follower sends it to the
// leader, again and again until it sees it applied, or one of its callers has gone (abandoned.go).
type proposals struct {
	env       *core
	window    *window[proposal, Applied, parcel]
	relays    *relays
	leaseIDs  leaseIDs
	ports     *requestPorts
	hooks     *requestHooks
	writer    *writer
	early     early
	crowd     *crowd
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
	patience Patience
	change   *statemachine.MemberChange // of the members; nil: none
	raise    format.Version             // of the cluster's format version; 0: none
	note     *statemachine.Envelope     // of shipping, without an origin yet; nil: none
	// term is the only one in which it may be put into the log; 0: any. See ProposeInTerm.
	term uint64
	tied bool // it goes into the batch of the one before it, however full that is
}

func newProposal(rank Rank, r *pb.InternalRaftRequest) proposal {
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
	batchFlight = flight[proposal, Applied, parcel]
	proposed    = waiter[proposal, Applied]
)

var _ Proposer = (*proposals)(nil)

// newProposals returns the write path of a member.
func newProposals(
	c *core, ports *requestPorts, hooks *requestHooks, w *writer, v *views, r *relays, crowd *crowd,
) *proposals {
	p := &proposals{
		env:       c,
		ports:     ports,
		hooks:     hooks,
		writer:    w,
		relays:    r,
		leaseIDs:  leaseIDs{env: c},
		crowd:     crowd,
		coldReads: newColdReads(c, ports, v, hooks.AwaitValue),
	}
	p.window = newWindow(windowOptions{
		underWay: c.Config().Limits.BatchesUnderWay,
		span:     uint64(c.Config().Limits.BatchesUnderWay),
		begun:    c.Config().Limits.NumberedFrom,
		cost:     c.Config().Limits.ProposedBytes,
		requests: c.Config().MaxPendingRequests,
		bytes:    c.Config().MaxPendingBytes,
		timeout:  c.Config().RequestTimeout,
		retry:    c.electionTimeout(),
		doubling: true,
	}, p, c.later)
	return p
}

var markProposalsFull = mark.Rare("a request is refused, as too many wait")

func (p *proposals) Propose(rank Rank, request *pb.InternalRaftRequest, done func(Applied, error)) {
	if needs, _ := p.env.Machine().NeedsFindings(request); needs {
		(&dependent{proposals: p, rank: rank, request: request, start: p.env.now(), done: done}).try()
		return
	}
	p.enqueue(rank, request, done)
}

// enqueue has a request wait for its batch.
func (p *proposals) enqueue(rank Rank, request *pb.InternalRaftRequest, done func(Applied, error)) {
	if p.env.Stopping() || p.env.Err() != nil {
		p.env.later(func() { done(Applied{}, ErrElsewhere) })
		return
	}
	if g := request.GetLeaseGrant(); g != nil && g.GetID() == 0 {
		g.ID = p.leaseIDs.next()
	}
	size := statemachine.RequestSize(request)
	if !rank.Owed && (!p.window.admits(rank, size) || len(p.early.list) >= p.env.Config().MaxPendingRequests) {
		markProposalsFull.Hit()
		p.crowd.refuse(rank)
		p.env.later(func() { done(Applied{}, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	p.env.RequestTurn()
	if p.tooEarly(request) {
		p.early.add(p.env.now(), rank, request, size, done)
		return
	}
	p.window.add(p.env.now(), rank, newProposal(rank, request), size, done)
}

// ProposeChange is propose for a change of the members. The cluster's format version must have a place for it.
func (p *proposals) ProposeChange(c *statemachine.MemberChange, patience Patience, done func(Applied, error)) {
	p.env.RequestTurn()
	p.window.add(p.env.now(), itself, proposal{change: c, patience: patience}, 0, done)
}

// alone says whether it is the only one of its envelope.
func (p *proposal) alone() bool { return p.request == nil }

// gather puts what waits into batches and sends them, as far as there is room.
func (p *proposals) gather() {
	p.release()
	p.repack() // first: it is older than all that waits, and would never find room
	if p.window.fill(p.env.now()) {
		p.env.RequestTurn()
	}
}

// begin lets what waits for a leader go on, and gives up what was bound to another term.
func (p *proposals) begin() {
	p.window.giveUpOfTerm(errTermOver)
	if p.env.Leader() != 0 {
		p.window.sendAll(p.env.now())
	}
}

// tick sends again what may have been lost, and gives up what took too long.
func (p *proposals) tick() {
	p.giveUpEarly()
	p.window.tick(p.env.now())
}

// stop answers everything that waits.
func (p *proposals) stop() {
	p.coldReads.window.stopWith(ErrStopped)
	p.answerEarly(len(p.early.list), ErrElsewhere)
	p.window.stop(func(f *batchFlight) error {
		if f == nil || !f.load.left {
			return ErrElsewhere
		}
		return ErrStopped
	})
}

var markRetired = mark.Rare("requests wait in a member as it applies its own removal: they never have an effect")

// retire answers what waits in a member that has applied its own removal. Nothing that it has proposed has an effect after that, and what had one before is answered. But a
// change of the members may wait for the disk with its answer (answerChange).
func (p *proposals) retire() {
	markRetired.HitIf(p.window.Len() > 0)
	p.answerEarly(len(p.early.list), ErrElsewhere)
	p.window.stop(func(f *batchFlight) error {
		if f != nil && f.Requests()[0].ask.change != nil {
			return nil
		}
		return ErrElsewhere
	})
}

// joins implements carrier: a batch is bounded by its requests and its bytes.
func (p *proposals) joins(f *batchFlight, r *proposed) bool {
	first := &f.Requests()[0].ask
	full := len(f.Requests()) >= p.env.Config().MaxBatchRequests || f.Bytes()+r.bytes > p.env.Config().MaxBatchBytes
	return r.ask.tied || !full && !first.alone() && !r.ask.alone() && first.term == r.ask.term
}

// send implements carrier: it proposes a batch if this member leads, else passes it to the leader; without a leader it waits for one.
func (p *proposals) send(f *batchFlight) bool {
	if f.Class() != ofTerm && p.hooks.LogSuspect() && !p.env.leads() {
		return false
	}
	if f.Class() != ofTerm && (p.env.Leader() == 0 || !p.weed(f)) {
		return false
	}
	if f.load.envelope == nil {
		if p.sendBackUnfound(f); f.Done() {
			return false
		}
		p.pack(f)
	}
	p.anySent = true
	until := p.env.Term()
	switch {
	case f.Class() == ofTerm:
		return p.sendBound(f)
	case p.env.leads():
		if !p.relays.add(f.load.envelope, f.load.encoded) {
			return false
		}
	case p.env.Machine().Format() >= format.Departures:
		p.ports.Network.Send(p.env.Leader(), wayOf(f), forward{p.env.Term(), f.load.encoded}.encode())
	default:
		until = math.MaxUint64 // the message may come late, to a leader of any term
		p.ports.Network.Send(p.env.Leader(), wayOf(f), forward{batch: f.load.encoded}.encode())
	}
	if !f.load.left {
		f.load.left, f.load.since = true, p.env.Term()
	}
	f.load.until = max(f.load.until, until)
	return true
}

// urgentBytes is how large a batch is at most that overtakes others on its way to the leader.
const urgentBytes = 64 << 10

// wayOf says which messages a batch overtakes on its way to the leader.
func wayOf(f *batchFlight) port.Class {
	if f.Class() == urgent && f.Bytes() <= urgentBytes {
		return port.Urgent
	}
	return port.Normal
}

// pack makes the envelope of a flight.
func (p *proposals) pack(f *batchFlight) {
	o := statemachine.Origin{Proposer: uint64(p.env.ID()), Incarnation: p.env.Incarnation(), Sequence: f.Number()}
	var e *statemachine.Envelope
	switch first := &f.Requests()[0].ask; {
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
			requests[i] = f.Requests()[i].ask.signed()
		}
		e = p.batch(o, f, requests)
	}
	f.load = parcel{envelope: e, encoded: e.Encode(p.env.Machine().Format()), term: f.Requests()[0].ask.term}
}

// batch is the envelope of a flight's requests. Where the cluster's format version has a place for it, it
// also says when they were made and where, for people.
func (p *proposals) batch(o statemachine.Origin, f *batchFlight, requests []*pb.InternalRaftRequest) *statemachine.Envelope {
	if p.env.Machine().Format() < format.Authors || p.ports.Calendar == nil {
		return statemachine.NewBatch(o, requests)
	}
	return statemachine.NewNotedBatch(o, requests, p.ports.Calendar.Date().UnixMilli(), func(i int) string { return f.Requests()[i].ask.address })
}

// mayBeLost implements carrier: what a leader has put into its own log is not lost on the way there.
func (p *proposals) mayBeLost() bool { return !p.env.leads() }

var markNeverLeft = mark.New("a request is given up that has never left its member")

// tooLate implements carrier: what never left this member certainly was not applied.
func (p *proposals) tooLate(start port.Instant, f *batchFlight) error {
	switch {
	case f == nil || !f.load.left:
		markNeverLeft.Hit()
		return ErrNotProposed
	case p.env.Leader() == 0 || p.env.LeaderLostAt() >= start:
		return rpctypes.ErrGRPCTimeoutDueToLeaderFail
	}
	return rpctypes.ErrGRPCTimeout
}

var markAppliedLate = mark.New("a batch is applied whose requests were given up before")

// answer answers an own batch that was applied at index.
func (p *proposals) answer(sequence, index uint64, results []statemachine.Result) {
	f := p.window.unanswered(sequence)
	if f == nil {
		markAppliedLate.Hit()
		return
	}
	term := p.env.Term()
	answer := func(i int) Applied {
		return Applied{Response: results[i].Response, Index: index, Position: uint32(i), Term: term}
	}
	for i := range f.Requests() {
		if results[i].Unread != nil {
			p.complete(f.Requests()[i], results[i].Unread, answer(i))
		}
	}
	waiters := p.window.take(f)
	if !p.env.TurnRequested() && p.window.waits() {
		p.env.RequestTurn() // there is room for them now
	}
	p.env.later(func() {
		for i := range waiters {
			done, a, err := waiters[i].done, answer(i), results[i].Err
			if results[i].Unread != nil {
				continue
			}
			if c := waiters[i].ask.request.GetCompaction(); c.GetPhysical() && err == nil {
				p.hooks.AwaitCompaction(c.GetRevision(), func() { done(a, err) })
				continue
			}
			done(a, err)
		}
	})
}

// complete answers a request when the values of its answer are read. If that takes too long, its
// caller is told no more than after any other timeout.
func (p *proposals) complete(w proposed, unread *statemachine.Unread, a Applied) {
	rank := Rank{Client: w.Client(), Patience: w.ask.patience}
	p.coldReads.complete(rank, unread, func(err error) {
		if lost, is := err.(*statemachine.ValueError); is {
			header := a.Response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
			err = &lostAnswer{header.GetRevision(), lost}
		}
		if err != nil {
			a = Applied{}
		}
		w.done(a, err)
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

// reconcile gives up the own batches that a snapshot from another member already holds: they were applied, but what they answered is not
// known here. Of a removed member the snapshot doesn't say what it holds.
func (p *proposals) reconcile() {
	removed := p.env.Machine().Removed(uint64(p.env.ID()))
	for f := range p.window.all {
		if removed || p.env.Machine().Seen(uint64(p.env.ID()), p.env.Incarnation(), f.Number()) {
			markAnswerInSnapshot.Hit()
			p.window.giveUp(f, rpctypes.ErrGRPCTimeout)
		}
	}
}

// Pending counts the unanswered proposals of this member.
func (p *proposals) Pending() int { return p.window.Len() + len(p.early.list) }

// Failures counts the proposals whose outcome was not seen in time.
func (p *proposals) Failures() uint64 { return p.window.Failures() }

// StartValueReads starts the next disk read that a write waits for.
func (p *proposals) StartValueReads() { p.coldReads.gather() }

// TickValueReads times out the disk reads that writes wait for.
func (p *proposals) TickValueReads() { p.coldReads.window.tick(p.env.now()) }

// CanFlush reports whether Flush would send a batch.
func (p *proposals) CanFlush() bool { return p.window.mayFill() }
