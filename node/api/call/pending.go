package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Kind is the kind of a Need. Most kinds are named after the Replica method that serves them. A
// call's Step has its first need, and Pending.Next returns the following ones.
type Kind uint8

const (
	// Finished means that the call is finished, and Response has its result.
	Finished Kind = iota
	// Work needs no wait. Resume continues, in time proportional to the response's size.
	Work
	// Propose appends Request to the Raft log, and waits until it is applied.
	Propose
	// Linearize gets a view with all acknowledged writes.
	Linearize
	// TimeToLive gets the remaining TTL of Lease from the leader.
	TimeToLive
	// Renew renews Lease at the leader.
	Renew
	// LeaseDeadlines gets the lease deadlines that the member knows.
	LeaseDeadlines
	// ChangeMembers proposes the membership change Need.Change.
	ChangeMembers
	// TransferLeadership transfers leadership to Member.
	TransferLeadership
	// ReleaseSpace releases unused disk space and memory.
	ReleaseSpace
	// AwaitLeader waits until the member knows a leader.
	AwaitLeader
	// AwaitValue waits until a damaged value on the member's disk is repaired, or no member has it.
	AwaitValue
	// OnEventLoop runs Need.Begin on the event loop. Begin calls done in that turn or a later one.
	OnEventLoop
	// Backoff lets package serve decide when to redirect the client, based on its earlier attempts.
	Backoff
)

// Need describes the operation that a call waits for.
type Need struct {
	Kind          Kind
	Strict        bool   // with ChangeMembers: see Limits.StrictReconfig
	Effort        Effort // with Work
	MeetsDeadline bool   // with Backoff: the member would be slow, but meet the deadline
	Digest        uint32 // with Backoff: equal for all attempts of a call
	// Bytes, with Propose, is the size of the stored values that the write loads. With Work, it is
	// not 0 if the call may read the disk.
	Bytes   int64
	Request *pb.InternalRaftRequest // with Propose; it belongs to the member
	Lease   int64                   // with TimeToLive and Renew
	Change  *logentry.MemberChange
	Member  port.MemberID                // with TransferLeadership
	Value   *store.ValueError            // with AwaitValue
	Begin   func(m Replica, done func()) // with OnEventLoop
	// Priority orders the call among other waiting requests. Pending.Next sets it.
	core.Priority
}

// Result is the result of a Need: Err, or the field for its kind. If applying the request caused
// Err, Applied is set too.
type Result struct {
	Applied   core.Applied
	View      *statemachine.View // pinned; it belongs to the call
	Lease     lease.TTL          // Renew sets only Granted, 0 for an unknown lease
	LeaseEnds []lease.Deadline
	Err       error
}

// Replica is the member's interface for calls. *node.Member implements it on the event loop.
type Replica interface {
	Local
	Propose(core.Priority, *pb.InternalRaftRequest, func(core.Applied, error))
	Linearize(core.Priority, func(*statemachine.View, error))
	Renew(id int64, done func(ttl int64, err error))
	TimeToLive(id int64, done func(t lease.TTL, err error))
	LeaseDeadlines() []lease.Deadline
	ChangeMembers(c membership.Change, done func(core.Applied, error))
	TransferLeadership(to port.MemberID, done func(error))
	AwaitLeader(done func(error))
	AwaitValue(v *store.ValueError, done func())
	ReleaseSpace()
	Watch() *watch.Registry
}

var _ Replica = (*node.Member)(nil)

// exemptReplica exempts its proposals and reads from the limit on pending requests.
type exemptReplica struct{ Replica }

// Propose implements Replica.
func (e exemptReplica) Propose(rank core.Priority, r *pb.InternalRaftRequest, done func(core.Applied, error)) {
	rank.FollowUp = true
	e.Replica.Propose(rank, r, done)
}

// Linearize implements Replica. A proposal that the local state denies begins with a read.
func (e exemptReplica) Linearize(rank core.Priority, done func(*statemachine.View, error)) {
	rank.FollowUp = true
	e.Replica.Linearize(rank, done)
}

// Submitter submits a call's needs to its member, one at a time. It is reusable, and allocates each
// callback once, on first use.
type Submitter struct {
	done          func(Result)
	onApplied     func(core.Applied, error)
	onView        func(*statemachine.View, error)
	onRenewed     func(ttl int64, err error)
	onTimeToLive  func(lease.TTL, error)
	onTransferred func(error)
	onLeader      func(error)
}

// NewSubmitter returns a Submitter that passes its results to done.
func NewSubmitter(done func(Result)) *Submitter { return &Submitter{done: done} }

// Submit submits need to m, on the event loop. The result comes in this turn or a later one.
func (q *Submitter) Submit(m Replica, need Need) {
	switch need.Kind {
	case Propose, ChangeMembers:
		if q.onApplied == nil {
			q.onApplied = func(a core.Applied, err error) { q.done(Result{Applied: a, Err: err}) }
		}
		if need.Kind == ChangeMembers {
			m.ChangeMembers(membership.Change{MemberChange: *need.Change, Strict: need.Strict, Cancellation: need.Cancellation}, q.onApplied)
			return
		}
		m.Propose(need.Priority, need.Request, q.onApplied)
	case Linearize:
		if q.onView == nil {
			q.onView = func(v *statemachine.View, err error) { q.done(Result{View: v, Err: err}) }
		}
		m.Linearize(need.Priority, q.onView)
	case TimeToLive:
		if q.onTimeToLive == nil {
			q.onTimeToLive = func(t lease.TTL, err error) { q.done(Result{Lease: t, Err: err}) }
		}
		m.TimeToLive(need.Lease, q.onTimeToLive)
	case Renew:
		if q.onRenewed == nil {
			q.onRenewed = func(ttl int64, err error) { q.done(Result{Lease: lease.TTL{Granted: ttl}, Err: err}) }
		}
		m.Renew(need.Lease, q.onRenewed)
	case LeaseDeadlines:
		q.done(Result{LeaseEnds: m.LeaseDeadlines()})
	case TransferLeadership:
		if q.onTransferred == nil {
			q.onTransferred = func(err error) { q.done(Result{Err: err}) }
		}
		m.TransferLeadership(need.Member, q.onTransferred)
	case AwaitLeader:
		if q.onLeader == nil {
			q.onLeader = func(err error) { q.done(Result{Err: err}) }
		}
		m.AwaitLeader(q.onLeader)
	case AwaitValue:
		m.AwaitValue(need.Value, func() { q.done(Result{}) })
	case OnEventLoop:
		need.Begin(m, func() { q.done(Result{}) })
	case Backoff:
		q.done(Result{})
	case ReleaseSpace:
		m.ReleaseSpace()
		q.done(Result{})
	default:
		panic("call: Ask called with a need that requires no wait")
	}
}

// Pending is a Unary call in progress. It never blocks: package serve waits for the need that Next
// returns, and calls Resume, until Next returns Finished. With callbacks instead, even a lone read
// would need a turn.
//
// It belongs to one goroutine at a time.
type Pending[Req, Resp any] struct {
	admitter *Admitter
	member   Local
	method   *Unary[Req, Resp]
	request  Req

	caller       Caller
	step         Step
	stage        stage
	priority     bool // core.Priority.First
	raisingAlarm bool // the NOSPACE alarm is proposed instead of the request
	unpinned     bool // see Unpin
	shadow       bool // the member was a shadow when the call arrived
	unhealthy    bool // the member was redirecting calls when this one arrived
	catchesUp    bool // admission needs a linearizable read, although the call itself does not
	need         Need
	repairWait   repairWait
	outcome      Outcome
	reservation  reservation
	pacer        mvcc.Pacer
	response     Resp
	err          error
}

// Begin starts the call's admission: see Admitter.
func (p *Pending[Req, Resp]) Begin(g *Admitter, member Local, caller Caller, u *Unary[Req, Resp], r Req) {
	p.admitter = g
	p.member = member
	p.method = u
	p.request = r
	p.outcome.Limits = g.Limits
	p.outcome.Tokens = g.Tokens
	p.outcome.Secrets = g.Secrets
	p.outcome.Recorder = g.Recorder
	p.outcome.pace = caller.Pace
	p.reservation.copies = caller.Copies
	p.outcome.reservation = &p.reservation
	p.caller = caller
	p.admit(false, nil)
}

// route sends an admitted call to the log, the leader or a view. A non-nil alarm is proposed
// instead.
func (p *Pending[Req, Resp]) route(alarm *pb.InternalRaftRequest) {
	p.need = p.step.Need
	switch p.need.Kind {
	case Work:
		p.need = p.workNeed()
	case Propose:
		p.need.Effort = Inline
		p.caller.Sign(p.need.Request)
		p.raisingAlarm = alarm != nil
		if p.raisingAlarm {
			p.priority = true
			p.admitter.warn(
				"space quota exceeded; raising the NOSPACE alarm. New data is rejected "+
					"until a compaction frees space, which also clears the alarm; or raise "+
					"--quota-backend-bytes", "quota", p.admitter.Limits.QuotaBytes)
			p.need.Request = alarm
		}
	case ChangeMembers:
		p.need.Change.By = p.caller.Caller
		p.need.Strict = p.admitter.Limits.StrictReconfig
	case TimeToLive, Renew:
		p.outcome.Revision = headRevision(p.member)
	}
}

// Next returns the call's current need.
func (p *Pending[Req, Resp]) Next() Need {
	n := p.need
	n.Priority = p.queuePriority()
	return n
}

// Resume continues with the result of the current need. For Work, r is empty, or has the client's
// cancellation error.
func (p *Pending[Req, Resp]) Resume(r Result) {
	if p.stage != admitted {
		p.resumeAdmission(r)
		return
	}
	completed := p.need.Kind
	p.need = Need{}
	o := &p.outcome
	switch completed {
	case ChangeMembers:
		o.Applied = r.Applied
	case Propose:
		if p.raisingAlarm {
			rerouted := p.continueAfterAlarm(&r)
			if rerouted {
				return
			}
		}
		o.Applied = r.Applied
	case Linearize:
		o.View = r.View
	case TimeToLive, Renew:
		o.Lease = r.Lease
	case LeaseDeadlines:
		o.LeaseEnds = r.LeaseEnds
	}
	if r.Err == nil {
		p.need = p.nextNeed(completed)
		if p.need.Kind != Finished {
			return
		}
		if (p.step.Kind == Work || p.unpinned || completed == Propose && p.step.View) && o.View == nil {
			o.View = p.member.AcquireView()
		}
	}
	o.Status = p.member.Status()
	p.err = CancellationError(r.Err, p.step.Kind)
	if p.err == nil {
		p.err = p.authorizeResponse()
	}
	if p.err == nil {
		p.finish()
		p.retryAfterMemoryWait()
	}
	if p.err != nil && o.View != nil {
		p.awaitValue()
	}
}

// finish builds the response.
func (p *Pending[Req, Resp]) finish() {
	p.reservation.reserved = false
	if p.method.FinishForCaller != nil {
		a := p.outcome.View.Access(p.caller.Caller)
		p.response, p.err = p.method.FinishForCaller(a, p.request, p.outcome)
	} else {
		p.response, p.err = p.method.Finish(p.request, p.outcome)
	}
	if p.err == nil {
		p.err = p.reserveResponse()
	} else if p.pacer.Err() != nil {
		p.err = p.canceledRead()
	}
}

// retryAfterMemoryWait reschedules work that lacked memory.
func (p *Pending[Req, Resp]) retryAfterMemoryWait() {
	if p.err == ErrMemoryWait {
		p.need = p.workNeed()
		p.err = nil
	}
}

// awaitValue waits for the repair if the response hit a damaged value. The retry reads the same
// view.
func (p *Pending[Req, Resp]) awaitValue() {
	if need, wait := p.repairWait.needFor(p.err); wait {
		p.need = need
		p.err = nil
	}
}

// authorizeResponse authorizes the call by the view that it reads, or else by the newest local
// view.
func (p *Pending[Req, Resp]) authorizeResponse() error {
	if p.method.Authorize == nil || p.step.AuthorizeEarly || p.step.Kind == Renew ||
		p.step.Kind == Propose {
		return nil
	}
	v := p.outcome.View
	if v == nil {
		v = p.member.AcquireView()
		defer v.Release()
	}
	if on, _ := v.Auth(); !on {
		return nil
	}
	return p.method.Authorize(v.Access(p.caller.Caller), p.request)
}

// nextNeed returns the need that follows a completed one.
func (p *Pending[Req, Resp]) nextNeed(completed Kind) (n Need) {
	switch {
	case completed == TimeToLive && p.step.View:
		n.Kind = Linearize
	case completed == Linearize && p.step.WithLeaseEnds:
		n.Kind = LeaseDeadlines
	case completed == Linearize, completed == LeaseDeadlines, completed == AwaitValue, completed == Propose && p.step.loadsValues:
		// Reading the view is most of a range's work. As its own need, it can be skipped if the
		// client has gone.
		n = p.workNeed()
	}
	return n
}

// Response returns the result of a finished call. The outcome's view stays pinned until Release.
func (p *Pending[Req, Resp]) Response() (Resp, *Outcome, error) {
	if p.method.libraryErrors {
		return p.response, &p.outcome, toClientLibraryError(p.err)
	}
	return p.response, &p.outcome, p.err
}

// Unpin releases the view of a read that must wait before its Work, perhaps indefinitely. The read
// then uses the newest view, which also has all acknowledged writes.
func (p *Pending[Req, Resp]) Unpin() {
	if p.outcome.View != nil &&
		(p.step.Kind == Linearize && !p.step.WithLeaseEnds || p.step.Kind == Work) {
		p.unpinned = true
		p.Release()
	}
}

// Release releases the call's view, if any.
func (p *Pending[Req, Resp]) Release() {
	if v := p.outcome.View; v != nil {
		p.outcome.View = nil
		v.Release()
	}
}
