package migration

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// operator promotes the shadow, within the rules of docs/migration.md. At each step it may kill the
// shadow's leader, abort the promotion, or change or restart the frozen source.
type operator struct {
	beginsAt time.Duration
	// commanded is set after the first command. confirmed is the last confirmed step.
	commanded bool
	confirmed uint64
	// detoursLeft is the number of unnecessary actions that the operator may still take.
	detoursLeft int
	// settledAt is when the operator's last change to the source has taken effect, or no longer
	// can.
	settledAt time.Duration
}

// operatorStop records whether the operator has stopped a member of the source.
type operatorStop struct{ active bool }

func (p *pair) startOperator() {
	p.beginsAt, p.detoursLeft = p.now()+p.rng.Duration(2*time.Second, 20*time.Second), p.rng.Intn(5)
	p.promotionTimeout = p.rng.Duration(5*time.Second, 30*time.Second)
	p.thawPending = p.rng.Permille(400)
	p.renew()
	p.pollStatus()
}

func (p *pair) pollStatus() {
	p.after(0, 400*time.Millisecond, func() {
		invoke(p, p.randomMember(p.shadow), &call.ShadowStatus, &inspectpb.ShadowStatusRequest{},
			func(s *inspectpb.ShadowStatus, err error) {
				if err == nil && s.GetPhase() == logentry.Promoted.String() &&
					len(s.GetSourceEndpoints()) == 0 {
					p.failf("published figures are true", "the status omits --follow: %v", s)
				}
				if err == nil && s.GetStep() == p.following.Step && p.now() >= p.beginsAt {
					if s.GetPhase() != p.following.Phase.String() && p.following.Step > 0 {
						p.failf("published figures are true", "the status is %v, and the state %+v", s, p.following)
					}
					p.act(p.following.Phase, s.GetStep())
				}
				p.pollStatus()
			})
	})
}

func (p *pair) command(action inspectpb.ShadowCommand_Action, step uint64) {
	p.commanded = true
	p.shadow.Story.Say("the operator sends %v in step %d", action, step)
	c := &inspectpb.ShadowCommand{Action: action, Step: step, DeadlineMs: p.promotionTimeout.Milliseconds()}
	if action == inspectpb.ShadowCommand_ATTEST {
		for _, m := range p.following.Source.Members {
			c.StoppedMembers = append(c.StoppedMembers, m.ID)
		}
	}
	if action == inspectpb.ShadowCommand_FORCE {
		c.BumpRevision = 1_000_000
	}
	invoke(p, p.randomMember(p.shadow), &call.ShadowCommand, c, ignore)
}

func (p *pair) takeDetour(permille int) bool {
	ok := p.detoursLeft > 0 && (!p.healed || p.now() < p.slowDownAt) && p.rng.Permille(permille)
	if ok {
		p.detoursLeft--
	}
	return ok
}

func (p *pair) act(phase logentry.Phase, step uint64) {
	firstRunning := slices.IndexFunc(p.source.Replicas, func(s *cluster.Replica) bool {
		return !cluster.Local[operatorStop](s).active
	})
	// The operator never restarts a source after confirming that it is stopped.
	mayRestart := phase == logentry.Silent && p.confirmed != step && !p.losesAddress
	switch leader := p.shadow.Leader(); {
	case phase <= logentry.Copying || phase == logentry.Promoted:
	case p.sourceUnreachable || p.now() < p.resumesAt:
	case p.sourceLost && firstRunning >= 0:
		p.stopSourceMember(p.source.Replicas[firstRunning])
	case p.sourceLost:
		p.command(inspectpb.ShadowCommand_FORCE, 0)
	case phase.Promoting() && leader != nil && p.takeDetour(80):
		leader.Crash(p.rng.Permille(500))
		leader.StartSoon()
	case phase.Promoting() && p.takeDetour(40):
		p.command(inspectpb.ShadowCommand_ABORT, 0)
	case phase.Promoting() && p.takeDetour(80), phase == logentry.Freezing && p.takeDetour(200):
		p.interrupt()
	case (phase == logentry.Frozen && firstRunning == 0 || mayRestart) &&
		p.thawPending && (!p.healed || p.now() < p.slowDownAt) && p.rng.Permille(600):
		p.thawUnobserved()
	case phase <= logentry.Freezing:
		// Comparing hashes proves nothing without keys.
		p.restartSource()
		if phase == logentry.Shadowing && p.firstWrite > 0 && p.shadowState.revision >= p.firstWrite {
			p.command(inspectpb.ShadowCommand_PROMOTE, 0)
		}
	case phase == logentry.Frozen && firstRunning == 0 && p.takeDetour(400):
		p.changeFrozenSource()
	case mayRestart && p.takeDetour(600):
		p.restartSource()
	case firstRunning >= 0:
		p.stopIfFrozen(p.source.Replicas[firstRunning])
	case phase == logentry.Frozen && p.losesAddress:
		p.command(inspectpb.ShadowCommand_ATTEST, step)
	case phase == logentry.Silent:
		p.confirmed = step
		p.command(inspectpb.ShadowCommand_CONFIRM, step)
	}
}

// stopIfFrozen stops a member of the frozen source, unless the shadow has yet to see a change by
// the operator. It compares only the users and the alarm, not revisions or leases.
func (p *pair) stopIfFrozen(s *cluster.Replica) {
	switch {
	case p.now() < p.settledAt:
	case p.hasEtcd34 && p.shadowState.users != p.sourceState.users:
		p.command(inspectpb.ShadowCommand_ABORT, 0)
	case p.sourceState.frozen && p.shadowState.users == p.sourceState.users:
		p.stopSourceMember(s)
	default:
		p.restartSource()
	}
}

func (p *pair) stopSourceMember(s *cluster.Replica) {
	p.shadow.Story.Say("the operator stops %s of the source", s)
	s.Absent, cluster.Local[operatorStop](s).active = true, true
	p.source.World.At(p.now(), world.Fault, func() { s.Crash(false) })
}

func (p *pair) restartSource() {
	for _, s := range p.source.Replicas {
		if stop := cluster.Local[operatorStop](s); stop.active {
			s.Absent = false
			stop.active = false
			p.source.World.At(p.now(), world.Fault, p.source.StartAll)
		}
	}
}

// recordSourceChange records a request to the source that may take effect later.
func (p *pair) recordSourceChange() {
	p.settledAt = p.now() + 4*time.Second + p.source.Setup.RequestTimeout()
}

// changeFrozenSource makes one of the changes that a frozen source accepts.
func (p *pair) changeFrozenSource() {
	if p.rng.Permille(400) {
		p.changeUsers()
		return
	}
	p.clearAlarm()
}

func (p *pair) clearAlarm() {
	p.recordSourceChange()
	p.shadow.Story.Say("the operator clears the source's alarm")
	request := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_CORRUPT}
	invoke(p, p.randomMember(p.source), &call.Alarm, request, ignore)
}

// changeUsers changes the source's users, with passwords that are hashed already.
func (p *pair) changeUsers() {
	name, hash := []string{statemachine.RootName, "guest"}[p.rng.Intn(2)], string(p.nextValue())
	all := [][]*pb.InternalRaftRequest{
		{{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, HashedPassword: hash}},
			{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}},
			{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: name}},
			{AuthEnable: &pb.AuthEnableRequest{},
				Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: hash}}},
		{{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: name, HashedPassword: hash}}},
		{{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: name}}},
		{{AuthDisable: &pb.AuthDisableRequest{}}},
	}[p.rng.Weighted([]int{4, 3, 1, 1})]
	if p.hasEtcd34 { // with authentication, etcd 3.4 cannot be promoted
		all = all[:min(len(all), 3)]
	}
	p.recordSourceChange()
	runOn(p, p.randomMember(p.source), func(m *cluster.Process, _ func(bool, error)) {
		for _, r := range all {
			statemachine.MemberCaller.Sign(r)
			m.Member.Propose(core.Priority{}, r, ignore)
		}
	}, ignore)
}
