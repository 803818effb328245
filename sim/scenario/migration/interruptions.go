package migration

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

const (
	invariantReadOnly        = "a shadow only reads its source before a promotion"
	invariantFreezeRequested = "a shadow never freezes its source unasked"
	invariantFenced          = "no unforced promotion succeeds after an unobserved thaw"
	invariantExpires         = "an abandoned promotion expires"
)

// interruptions is the state of abandoned promotions.
type interruptions struct {
	promotionTimeout time.Duration
	// resumesAt is when the promote command runs again.
	resumesAt time.Duration
	// thawPending is set while thawUnobserved may still run.
	thawPending bool
	// sourceUnreachable is set while the operator works on the source, cut off from the shadow.
	sourceUnreachable bool
	// thawedPromotion and frozenPromotion are the first steps of the last promotion that was thawed
	// unobserved, and of the last that reached the phase Frozen.
	thawedPromotion, frozenPromotion uint64
}

// renew is the running command's heartbeat.
func (p *pair) renew() {
	if p.following.Phase.Promoting() && p.now() >= p.resumesAt {
		invoke(p, p.randomMember(p.shadow), &call.ShadowCommand, &inspectpb.ShadowCommand{
			Action: inspectpb.ShadowCommand_RENEW, DeadlineMs: p.promotionTimeout.Milliseconds()}, ignore)
	}
	p.after(time.Second, time.Second, p.renew)
}

// interrupt simulates Ctrl-C on the promote command.
func (p *pair) interrupt() {
	p.shadow.Story.Say("the operator interrupts the promotion")
	absence := p.rng.Duration(time.Second, 30*time.Second)
	p.resumesAt = p.now() + absence
	if p.rng.Permille(500) {
		p.restartShadow()
	} else if p.healed && absence > p.promotionTimeout+15*time.Second {
		p.after(absence-time.Second, absence-time.Second, func() {
			if p.following.Phase.Promoting() {
				p.failf(invariantExpires, "after %v the shadow is at %+v", absence, p.following)
			}
		})
	}
}

func (p *pair) restartShadow() {
	for _, s := range p.shadow.Replicas {
		s.Crash(false)
		s.StartSoon()
	}
}

var markUnobservedThaw = mark.Rare("a source is thawed and stopped while its shadow is away")

// thawUnobserved clears the alarm while the shadow is disconnected, and lets clients write. Usually
// it then stops the source. The operator continues the promotion.
func (p *pair) thawUnobserved() {
	p.thawPending = false
	p.sourceUnreachable = true
	promotion := p.following.Promotion.Began
	outage := 16 * time.Second // just beyond the documented window
	if p.rng.Permille(500) {
		p.restartShadow()
		outage = 6 * time.Second // a restart leaves no window
	}
	p.restartSource()
	p.after(time.Second, 3*time.Second, p.clearAlarm)
	p.after(outage, outage, func() {
		if !p.sourceState.frozen && p.rng.Permille(650) {
			markUnobservedThaw.Hit()
			p.thawedPromotion = promotion
			for _, s := range p.source.Replicas {
				p.stopSourceMember(s)
			}
		}
		p.sourceUnreachable = false
	})
}

// lastRenewal is the last renewal of a promotion that a process has applied, and when it last
// applied one as leader.
type lastRenewal struct {
	count uint64
	at    time.Duration
}

func (p *pair) recordRenewal(m *cluster.Process, f *statemachine.Following) {
	if r := cluster.Local[lastRenewal](m); r.count != f.Promotion.Renewals {
		r.count = f.Promotion.Renewals
		if s := m.Member.Status(); s.Leader == s.ID {
			r.at = p.now()
		}
	}
	if f.Phase == logentry.Frozen {
		p.frozenPromotion = max(p.frozenPromotion, f.Promotion.Began)
	}
}

// checkHarmless checks a request by the effect that it would have on etcd.
func (s sourcePort) checkHarmless(request proto.Message) {
	switch r := request.(type) {
	case *pb.AuthStatusRequest:
		if s.hasEtcd34 {
			s.failf("a shadow does not crash etcd 3.4", "%s sends AuthStatus", s.member.Replica)
		}
		return
	case *pb.LeaseRevokeRequest:
		if r.GetID() != 0 {
			s.failf("a shadow changes no data of its source", "%s revokes %v", s.member.Replica, r)
		}
	case *pb.AlarmRequest:
		if r.GetAction() == pb.AlarmRequest_ACTIVATE {
			s.checkFreezeRequested()
			s.checkUnobstructed()
		} else {
			s.checkAlarmKept()
		}
	default:
		return
	}
	if !s.commanded {
		s.failf(invariantReadOnly, "%s sends a %T", s.member.Replica, request)
	}
}

func (s sourcePort) checkFreezeRequested() {
	v := s.member.Member.AcquireView()
	defer v.Release()
	f := v.Following()
	s.recordRenewal(s.member, f)
	age := s.now() - cluster.Local[lastRenewal](s.member).at
	if age > 3100*time.Millisecond || f.Step == s.following.Step && f.Promotion.Began == s.frozenPromotion {
		s.failf(invariantFreezeRequested, "%s raises the alarm %v after a renewal, at %+v", s.member.Replica, age, *f)
	}
}
