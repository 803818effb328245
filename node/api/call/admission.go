package call

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
)

// stage is a check that a unary call passes before it has any effect. The order of their errors is
// etcd's.
type stage uint8

const (
	checkMember stage = iota
	validate
	checkHealth
	authenticate
	authorize
	reserveMemory
	prepare
	checkWritable
	checkQuota
	admitted
)

// admit runs the remaining stages, until one fails or sets p.need. That stage runs again after its
// wait, with waited set, and with the view if it requested one.
func (p *Pending[Req, Resp]) admit(waited bool, v *statemachine.View) {
	var alarm *pb.InternalRaftRequest
	for ; p.stage < admitted; p.stage++ {
		switch p.stage {
		case checkMember:
			p.err = p.checkMember(waited)
		case validate:
			p.err = p.validate()
		case checkHealth:
			p.err = p.checkHealth(waited)
		case authenticate:
			p.err = p.authenticate(waited)
		case authorize:
			p.err = p.authorize(v)
		case reserveMemory:
			p.err = p.reserveMemory(waited)
		case prepare:
			p.err = p.prepare(waited)
		case checkWritable:
			p.err = p.admitter.checkWritable(p.step.Kind, p.member)
		case checkQuota:
			alarm, p.err = p.checkQuota(v)
		}
		if p.unhealthy && p.need.Kind == Linearize && !p.catchesUp && p.usuallyIgnoresLag() {
			markHealthRechecked.Hit()
			p.catchesUp = true
			p.need = Need{}
			p.stage = checkHealth - 1
		}
		if p.err != nil || p.need.Kind != Finished {
			return
		}
		waited, v = false, nil
	}
	p.route(alarm)
}

func (p *Pending[Req, Resp]) resumeAdmission(r Result) {
	p.need = Need{}
	if r.View != nil {
		defer r.View.Release()
	}
	if p.step.prefersCurrent && isTimeout(r.Err) {
		r.Err = errNotCurrent
		if p.stage == authorize && p.member.Status().Leader == 0 && !p.caller.RequiresLeader {
			r.Err = nil // the quorum was already lost when the call began
		}
	}
	p.err = CancellationError(p.asNotProposed(p.asRetryableLogin(r.Err)), Linearize)
	if p.err == nil {
		p.admit(true, r.View)
	}
}

// checkMember refuses calls that this member does not serve, and waits for a required leader.
func (p *Pending[Req, Resp]) checkMember(waited bool) error {
	if waited {
		return nil
	}
	s, u, r := p.member.Status(), p.method, p.request
	p.shadow = s.Follow.Phase.Follows()
	p.unhealthy = s.Health.Wait != 0
	awaitLeader, err := p.admitter.checkMember(p.caller, &s, u.Method, u.scopeOf(r), u.ServedByLearners != nil && u.ServedByLearners(r))
	if awaitLeader {
		p.need.Kind = AwaitLeader
	}
	return err
}

// validate checks the request, and decides its route.
func (p *Pending[Req, Resp]) validate() (err error) {
	p.step, err = p.method.Begin(p.admitter.Limits, p.request)
	if err != nil {
		return err
	}
	p.step.prefersCurrent = p.step.prefersCurrent && !p.caller.AcceptsStale
	p.priority = p.method.HasPriority != nil && p.method.HasPriority(p.request)
	// A client may reset requests as fast as it can send them, so a reset request must cost little.
	if err = CancellationError(p.caller.canceledErr(), p.step.Kind); err != nil || !p.shadow {
		return err
	}
	return checkShadowWrite(&p.step.Need, p.member)
}

// authenticate finds the token's user. The member catches up if the token is newer than its state.
func (p *Pending[Req, Resp]) authenticate(waited bool) (err error) {
	if !p.method.Anonymous {
		err = p.admitter.authenticate(&p.caller, p.member, waited)
	}
	if errors.Is(err, ErrBehind) {
		p.need.Kind = Linearize
		return nil
	}
	p.priority = p.priority || p.caller.isAuthenticatedRoot(p.member)
	if p.caller.AuthRevision == statemachine.CertAuthRevision && allowsUnknownUser(p.request) {
		v := p.member.AcquireView()
		defer v.Release()
		if v.Access(p.caller.Caller).Known() != nil {
			p.caller.Caller = statemachine.MemberCaller
		}
	}
	return err
}

// allowsUnknownUser reports whether etcd serves a request for a certificate whose name is not a
// user, such as that of a monitoring agent.
func allowsUnknownUser(request any) bool {
	switch r := request.(type) {
	case *pb.StatusRequest, *pb.MemberListRequest, *pb.LeaseGrantRequest:
		return true
	case *pb.AlarmRequest:
		return r.GetAction() == pb.AlarmRequest_GET
	case *pb.LeaseTimeToLiveRequest:
		return !r.GetKeys()
	}
	return false
}

// authorize checks permissions early, by a linearized view where the local state cannot decide.
func (p *Pending[Req, Resp]) authorize(linearized *statemachine.View) error {
	if linearized != nil {
		return p.authorizeEarly(linearized)
	}
	if p.step.ranged && p.reservation.metered() || p.needsLinearizedAuth() {
		p.need.Kind = Linearize
	}
	return nil
}

// reserveMemory reserves the memory for a write and its response. A write that is already proposed
// can no longer wait for memory.
func (p *Pending[Req, Resp]) reserveMemory(waited bool) (err error) {
	switch {
	case p.step.Kind != Propose || !p.reservation.metered():
	case !p.step.loadsValues:
		err = p.reservation.reserve(0, 0, true)
	case waited:
		p.step.Bytes, err = p.reserveForValues()
	default:
		p.need = p.workNeed()
		p.step.Effort = p.need.Effort // for the response too: a delete leaves nothing to measure
	}
	if err == ErrMemoryWait {
		p.need = p.workNeed()
		return nil
	}
	return err
}

// prepare hashes or checks a password.
func (p *Pending[Req, Resp]) prepare(waited bool) error {
	switch {
	case p.step.Prepare == nil:
	case waited:
		return p.step.Prepare(p.admitter.Secrets)
	case p.step.PrepareIsCheap != nil && p.step.PrepareIsCheap(p.admitter.Secrets):
		p.need = Need{Kind: Work, Effort: Inline}
	default:
		p.need = Need{Kind: Work, Effort: Hashing}
	}
	return nil
}

var markDeniedLocally = mark.Rare("a call that the local state denies is authorized by a linearizable read")

// needsLinearizedAuth reports whether a linearized view must authorize the caller first. A write
// that the local state allows proceeds, as it is authorized again on apply. A write that the local
// state denies must not reach the log, unless a newer state allows it.
func (p *Pending[Req, Resp]) needsLinearizedAuth() bool {
	switch p.step.Kind {
	case Work, Linearize, TimeToLive:
		// Otherwise the response's view authorizes.
		return p.step.Precheck != nil || p.step.prefersCurrent && p.member.Status().Leader != 0
	}
	v := p.member.AcquireView()
	defer v.Release()
	if on, _ := v.Auth(); !on {
		return false
	}
	denied := p.authorizeEarly(v) != nil
	markDeniedLocally.HitIf(denied)
	return denied || p.step.AuthorizeEarly
}

// authorizeEarly checks the caller's permission before a call with side effects.
func (p *Pending[Req, Resp]) authorizeEarly(v *statemachine.View) error {
	if p.step.Precheck != nil {
		if err := p.step.Precheck(v); err != nil || p.method.Anonymous {
			return err
		}
	}
	a := v.Access(p.caller.Caller)
	switch p.step.Kind {
	case Propose:
		return a.Request(p.step.Request)
	case ChangeMembers:
		return a.Admin()
	}
	return p.method.Authorize(a, p.request)
}

// asRetryableLogin rewords a passing failure of clientv3's login. It logs in before it resumes a
// watch, and gives the watch up after any of etcd's own errors, even one with code Unavailable.
func (p *Pending[Req, Resp]) asRetryableLogin(err error) error {
	isLogin := p.method.Method == pb.Auth_Authenticate_FullMethodName
	if err == nil || !isLogin || !p.caller.Retries || status.Code(err) != codes.Unavailable ||
		errors.Is(err, core.ErrNotProposable) || errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		return err
	}
	return status.Error(codes.Unavailable, rpctypes.ErrorDesc(err)+"; retry the login")
}

// asNotProposed converts the error of a read that preceded a write into an error that guarantees
// the write was not proposed. Clients retry writes only after such errors.
func (p *Pending[Req, Resp]) asNotProposed(err error) error {
	switch {
	case err == nil, p.step.Kind != Propose:
		return err
	case errors.Is(err, core.ErrStopped):
		return core.ErrNotProposable
	case isTimeout(err):
		return core.ErrNotProposed
	}
	return err
}
