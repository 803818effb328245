package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/lessor"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Kind is what a call needs from its member: but for Nothing and Work, the method of Replica with that
// name. A call's Step says what comes first, and Pending.Next what follows.
type Kind uint8

const (
	// Nothing: the call is over, and Answer says how.
	Nothing Kind = iota
	// Work: nothing is waited for. Resume goes on, and takes as long as the answer is large.
	Work
	// Propose: Request is to be put into the log, and applied.
	Propose
	// Linearize: a view that holds all that was acknowledged.
	Linearize
	// TimeToLive: the leader's word how much is left of Lease.
	TimeToLive
	// Renew: the leader's word that Lease has its full TTL again.
	Renew
	// LeaseEnds: when leases end, as far as the member knows.
	LeaseEnds
	// ChangeMembers: the cluster's members are to be changed by Need.Change, through the log.
	ChangeMembers
	// HandOver: Member is to lead.
	HandOver
	// Tidy: the member is to give back what it can spare.
	Tidy
	// AwaitLeader: the member is to know of a leader.
	AwaitLeader
	// AwaitValue: a value that is damaged on the member's disk is to be there again. Where no member
	// has it, the wait ends as well.
	AwaitValue
	// InTurns: Need.Begin is to be called in a turn, and to call done in that one or a later one.
	InTurns
	// Backoff: package serve decides when to send the client elsewhere, by its earlier attempts.
	Backoff
)

// Need is what a call waits for.
type Need struct {
	Kind    Kind
	Strict  bool                    // with ChangeMembers: see Limits.StrictReconfig
	Effort  Effort                  // with Work
	InTime  bool                    // with Backoff: the member would be slow, but meet the deadline
	Digest  uint32                  // with Backoff: equal for all attempts of a call
	Bytes   int64                   // with Propose: the values that it reads; with Work: not 0 if it may read the disk
	Request *pb.InternalRaftRequest // with Propose; it belongs to the member
	Lease   int64                   // with TimeToLive and Renew
	Change  *statemachine.MemberChange
	Member  port.MemberID                // with HandOver
	Value   *statemachine.ValueError     // with AwaitValue
	Begin   func(m Replica, done func()) // with InTurns
	// Rank says whose turn it is where many wait. It is set by Pending.Next.
	node.Rank
}

// Result is what came of the wait: Err, or the one other field that the need was about. Where Err is the request's own, Applied is set as well.
type Result struct {
	Applied node.Applied
	View    *statemachine.View // pinned; it belongs to the call
	Lease   node.LeaseTTL      // with Renew only Granted is set, to 0 where there is no such lease
	Ends    []lessor.End
	Err     error
}

// Replica is what a call sees of the member that carries it. *node.Member is one, within its turns.
type Replica interface {
	Local
	Propose(node.Rank, *pb.InternalRaftRequest, func(node.Applied, error))
	Linearize(node.Rank, func(*statemachine.View, error))
	Renew(id int64, done func(ttl int64, err error))
	TimeToLive(id int64, done func(t node.LeaseTTL, err error))
	LeaseEnds() []lessor.End
	ChangeMembers(c node.Change, done func(node.Applied, error))
	HandOver(to port.MemberID, done func(error))
	AwaitLeader(done func(error))
	AwaitValue(v *statemachine.ValueError, done func())
	Tidy()
	Watch() *watch.Hub
}

var _ Replica = (*node.Member)(nil)

// exemptReplica is a member that is owed what is proposed: it refuses nothing of that because others wait.
type exemptReplica struct{ Replica }

// Propose implements Replica.
func (o exemptReplica) Propose(rank node.Rank, r *pb.InternalRaftRequest, done func(node.Applied, error)) {
	rank.Owed = true
	o.Replica.Propose(rank, r, done)
}

// Question asks a member for what a call needs. It is for one wait at a time, and may be used again: each of its callbacks is made once, when it is first needed.
type Question struct {
	done          func(Result)
	onApplied     func(node.Applied, error)
	onView        func(*statemachine.View, error)
	onRenewed     func(ttl int64, err error)
	onTimeToLive  func(node.LeaseTTL, error)
	onTransferred func(error)
	onLeader      func(error)
}

// NewQuestion returns a question whose answers go to done.
func NewQuestion(done func(Result)) *Question { return &Question{done: done} }

// Ask asks m, in a turn. The answer comes in this turn or a later one.
func (q *Question) Ask(m Replica, need Need) {
	switch need.Kind {
	case Propose, ChangeMembers:
		if q.onApplied == nil {
			q.onApplied = func(a node.Applied, err error) { q.done(Result{Applied: a, Err: err}) }
		}
		if need.Kind == ChangeMembers {
			m.ChangeMembers(node.Change{MemberChange: *need.Change, Strict: need.Strict, Patience: need.Patience}, q.onApplied)
			return
		}
		m.Propose(need.Rank, need.Request, q.onApplied)
	case Linearize:
		if q.onView == nil {
			q.onView = func(v *statemachine.View, err error) { q.done(Result{View: v, Err: err}) }
		}
		m.Linearize(need.Rank, q.onView)
	case TimeToLive:
		if q.onTimeToLive == nil {
			q.onTimeToLive = func(t node.LeaseTTL, err error) { q.done(Result{Lease: t, Err: err}) }
		}
		m.TimeToLive(need.Lease, q.onTimeToLive)
	case Renew:
		if q.onRenewed == nil {
			q.onRenewed = func(ttl int64, err error) { q.done(Result{Lease: node.LeaseTTL{Granted: ttl}, Err: err}) }
		}
		m.Renew(need.Lease, q.onRenewed)
	case LeaseEnds:
		q.done(Result{Ends: m.LeaseEnds()})
	case HandOver:
		if q.onTransferred == nil {
			q.onTransferred = func(err error) { q.done(Result{Err: err}) }
		}
		m.HandOver(need.Member, q.onTransferred)
	case AwaitLeader:
		if q.onLeader == nil {
			q.onLeader = func(err error) { q.done(Result{Err: err}) }
		}
		m.AwaitLeader(q.onLeader)
	case AwaitValue:
		m.AwaitValue(need.Value, func() { q.done(Result{}) })
	case InTurns:
		need.Begin(m, func() { q.done(Result{}) })
	case Backoff:
		q.done(Result{})
	case Tidy:
		m.Tidy()
		q.done(Result{})
	default:
		panic("call: a call was waited for that waits for nothing")
	}
}

// Pending is a Unary call on its way through the gate. It never waits: Next says what for, and
// package serve waits and then calls Resume, again and again until Next says Nothing. With
// callbacks in its place, a lone read would need a turn.
//
// It belongs to one caller at a time.
type Pending[Req, Resp any] struct {
	gate    *Gate
	member  Local
	method  *Unary[Req, Resp]
	request Req

	caller       Caller
	step         Step
	stage        stage
	priority     bool // see node.Rank
	raisingAlarm bool // the space is used up: what is applied is the alarm
	unpinned     bool // see Unpin
	shadow       bool // the member followed another cluster as the call came
	unhealthy    bool // the member redirected some calls as this one came
	need         Need
	repairWait   repairWait
	outcome      Outcome
	reservation  reservation
	response     Resp
	err          error
}

// Begin takes a call through the gate as far as the way: see Gate.
func (p *Pending[Req, Resp]) Begin(g *Gate, member Local, caller Caller, u *Unary[Req, Resp], r Req) {
	p.gate, p.member, p.method, p.request = g, member, u, r
	p.outcome.Limits, p.outcome.Tokens, p.outcome.Secrets = g.Limits, g.Tokens, g.Secrets
	p.outcome.Memory, p.outcome.Recorder, p.outcome.pace = g.Memory, g.Recorder, caller.Pace
	p.reservation.copies = caller.Copies
	p.reservation.hook = memoryHook{memory: g.Memory, minBytes: int64(g.Limits.largeResponseBytes())}
	p.outcome.reservation = &p.reservation
	p.caller = caller
	p.admit(false, nil)
}

// route sends an admitted call to the log, the leader or a view. raise is proposed in its place.
func (p *Pending[Req, Resp]) route(alarm *pb.InternalRaftRequest) {
	p.need = p.step.Need
	switch p.need.Kind {
	case Work:
		p.need = p.workNeed()
	case Propose:
		p.need.Effort = Brief
		p.caller.Sign(p.need.Request)
		if p.raisingAlarm = alarm != nil; p.raisingAlarm {
			p.priority = true
			p.gate.warn("space quota exceeded; raising the NOSPACE alarm. New data is rejected "+
				"until a compaction frees space, which also clears the alarm; or raise "+
				"--quota-backend-bytes", "quota", p.gate.Limits.QuotaBytes)
			p.need.Request = alarm
		}
	case ChangeMembers:
		p.need.Change.By, p.need.Strict = p.caller.Caller, p.gate.Limits.StrictReconfig
	case TimeToLive, Renew:
		p.outcome.Revision = headRevision(p.member)
	}
}

// Next says what the call waits for.
func (p *Pending[Req, Resp]) Next() Need {
	n := p.need
	n.Rank = p.rank()
	return n
}

// Resume goes on with what came of the wait for Next. With Work, r is empty, or the error with which the client's patience has ended.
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
		if p.raisingAlarm && p.continueAfterAlarm(&r) {
			return
		}
		o.Applied = r.Applied
	case Linearize:
		o.View = r.View
	case TimeToLive, Renew:
		o.Lease = r.Lease
	case LeaseEnds:
		o.Ends = r.Ends
	}
	if r.Err == nil {
		if p.need = p.nextNeed(completed); p.need.Kind != Nothing {
			return
		}
		if (p.step.Kind == Work || p.unpinned || completed == Propose && p.step.View) && o.View == nil {
			o.View = p.member.AcquireView()
		}
	}
	o.Status = p.member.Status()
	if p.err = Impatient(r.Err, p.step.Kind); p.err == nil {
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

// finish makes the answer.
func (p *Pending[Req, Resp]) finish() {
	p.reservation.reserved = false
	if p.method.Tell != nil {
		a := p.outcome.View.Access(p.caller.Caller)
		p.response, p.err = p.method.Tell(a, p.request, p.outcome)
	} else {
		p.response, p.err = p.method.Finish(p.request, p.outcome)
	}
	if p.err == nil {
		p.err = p.reserveResponse()
	}
}

// retryAfterMemoryWait schedules the work again if it has lacked memory.
func (p *Pending[Req, Resp]) retryAfterMemoryWait() {
	if p.err == ErrMemoryWait {
		p.need = p.workNeed()
		p.err = nil
	}
}

// awaitValue has a call wait whose answer has a damaged value. It is answered from the same view then.
func (p *Pending[Req, Resp]) awaitValue() {
	if need, wait := p.repairWait.needFor(p.err); wait {
		p.need, p.err = need, nil
	}
}

// authorizeResponse refuses who may not make the call, by the view that it is answered from. Where it is answered from none, it is judged by the member's own state.
func (p *Pending[Req, Resp]) authorizeResponse() error {
	if p.method.May == nil || p.step.Judged || p.step.Kind == Renew || p.step.Kind == Propose {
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
	return p.method.May(v.Access(p.caller.Caller), p.request)
}

// nextNeed is the next part of the way.
func (p *Pending[Req, Resp]) nextNeed(completed Kind) (n Need) {
	switch {
	case completed == TimeToLive && p.step.View:
		n.Kind = Linearize
	case completed == Linearize && p.step.Ends:
		n.Kind = LeaseEnds
	case completed == Linearize, completed == LeaseEnds, completed == AwaitValue, completed == Propose && p.step.loadsValues:
		// Reading a view is most of the work of a range. Where nobody waits for the answer any more, others' requests do.
		n = p.workNeed()
	}
	return n
}

// Answer is the answer of a call that is over. The outcome's view stays pinned until Release.
func (p *Pending[Req, Resp]) Answer() (Resp, *Outcome, error) {
	if p.method.libraryErrors {
		return p.response, &p.outcome, toClientLibraryError(p.err)
	}
	return p.response, &p.outcome, p.err
}

// Unpin is for a read that has to wait before its Work, perhaps for as long as its client likes. It
// gives its view back, and will read the newest one: that holds all that was acknowledged, too.
func (p *Pending[Req, Resp]) Unpin() {
	if p.outcome.View != nil && (p.step.Kind == Linearize && !p.step.Ends || p.step.Kind == Work) {
		p.unpinned = true
		p.Release()
	}
}

// Release gives back what the call holds of its member, if anything.
func (p *Pending[Req, Resp]) Release() {
	if v := p.outcome.View; v != nil {
		p.outcome.View = nil
		v.Release()
	}
}
