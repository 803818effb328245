package call

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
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

// admit runs the remaining stages, until one fails or sets p.need. That one runs again after its
// wait, with waited set, and with the view if it has asked for one.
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
			p.err = p.gate.refuseWrite(p.step.Kind, p.at)
		case checkQuota:
			alarm, p.err = p.checkQuota(v)
		}
		if p.err != nil || p.need.Kind != Nothing {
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
	if p.err = Impatient(p.unproposed(r.Err), Linearize); p.err == nil {
		p.admit(true, r.View)
	}
}

// checkMember refuses what this member does not serve, and waits for a required leader.
func (p *Pending[Req, Resp]) checkMember(waited bool) error {
	if waited {
		return nil
	}
	s, u, r := p.at.Status(), p.method, p.request
	p.shadow = s.Follow.Phase.Follows()
	p.unhealthy = s.Health.Wait != 0
	awaits, err := p.gate.enter(p.who, &s, u.Method, u.scopeOf(r), u.Learners != nil && u.Learners(r))
	if awaits {
		p.need.Kind = AwaitLeader
	}
	return err
}

// validate checks the request, and decides its route.
func (p *Pending[Req, Resp]) validate() (err error) {
	if p.step, err = p.method.Begin(p.gate.Limits, p.request); err != nil {
		return err
	}
	p.first = p.method.Mends != nil && p.method.Mends(p.request)
	// A client may reset requests as fast as it can send them, so these must cost little.
	if err = Impatient(p.who.gone(), p.step.Kind); err != nil || !p.shadow {
		return err
	}
	return refuseInShadow(&p.step.Need, p.at)
}

// authenticate finds the token's user. The member catches up if the token is newer than its state.
func (p *Pending[Req, Resp]) authenticate(waited bool) (err error) {
	if !p.method.Anonymous {
		err = p.gate.know(&p.who, p.at, waited)
	}
	if errors.Is(err, ErrBehind) {
		p.need.Kind = Linearize
		return nil
	}
	p.first = p.first || p.who.administers(p.at)
	if p.who.AuthRevision == statemachine.Certified && needsNoUser(p.request) {
		v := p.at.AcquireView()
		defer v.Release()
		if v.Access(p.who.Caller).Known() != nil {
			p.who.Caller = statemachine.Itself
		}
	}
	return err
}

// needsNoUser reports whether etcd serves a request for a certificate whose name is no user, such as
// that of a monitoring agent.
func needsNoUser(request any) bool {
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
		return p.judgeEarly(linearized)
	}
	if p.step.ranged && p.grant.metered() || p.mustBeJudged() {
		p.need.Kind = Linearize
	}
	return nil
}

// reserveMemory covers a write and its response. Once it is proposed, it can no longer wait.
func (p *Pending[Req, Resp]) reserveMemory(waited bool) (err error) {
	switch {
	case p.step.Kind != Propose || !p.grant.metered():
	case !p.step.brings:
		err = p.grant.reserve(0, 0, true)
	case waited:
		p.step.Bytes, err = p.weigh()
	default:
		p.need = p.work()
		p.step.Effort = p.need.Effort // for the response too: a delete leaves nothing to weigh
	}
	if err == ErrMemoryWait {
		p.need = p.work()
		return nil
	}
	return err
}

// prepare hashes or checks a password.
func (p *Pending[Req, Resp]) prepare(waited bool) error {
	switch {
	case p.step.Prepare == nil:
	case waited:
		return p.step.Prepare(p.gate.Secrets)
	case p.step.Known != nil && p.step.Known(p.gate.Secrets):
		p.need = Need{Kind: Work, Effort: Brief}
	default:
		p.need = Need{Kind: Work, Effort: Hashing}
	}
	return nil
}

var markDoubted = mark.Rare("a call is refused by what its member knows: a newer state is asked before the call has its way")

// mustBeJudged reports whether a linearized view must authorize the caller first. A write that the
// local state allows goes on, as the log authorizes it. One that it denies may be allowed by a newer
// state, but must not reach the log otherwise.
func (p *Pending[Req, Resp]) mustBeJudged() bool {
	switch p.step.Kind {
	case Work, Linearize, TimeToLive:
		return p.step.Look != nil // else the answer's view judges
	}
	v := p.at.AcquireView()
	defer v.Release()
	if on, _ := v.Auth(); !on {
		return false
	}
	doubted := p.judgeEarly(v) != nil
	markDoubted.HitIf(doubted)
	return doubted || p.step.Judged
}

// judgeEarly refuses who may not make a call that has another effect than its answer.
func (p *Pending[Req, Resp]) judgeEarly(v *statemachine.View) error {
	if p.step.Look != nil {
		return p.step.Look(v)
	}
	a := v.Access(p.who.Caller)
	switch p.step.Kind {
	case Propose:
		return a.Request(p.step.Request)
	case ChangeMembers:
		return a.Admin()
	}
	return p.method.May(a, p.request)
}

// unproposed turns the error of a read that a write has waited for into that of a write which has not
// left its member. Clients make a write again after those alone.
func (p *Pending[Req, Resp]) unproposed(err error) error {
	switch {
	case err == nil, p.step.Kind != Propose:
		return err
	case errors.Is(err, node.ErrStopped):
		return node.ErrElsewhere
	case timedOut(err):
		return node.ErrNotProposed
	}
	return err
}
