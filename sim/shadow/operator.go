package shadow

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// operator promotes the shadow. At each step he may kill its leader, call the promotion off, change
// the frozen source, or start it again. He keeps to what docs/migration.md asks of him.
type operator struct {
	beginsAt time.Duration
	// commanded says that he has given a command. confirmed is the last step that he has confirmed.
	commanded bool
	confirmed uint64
	// whims is how often he may still do something that is not needed.
	whims int
	// settledAt is when the last change of the source that he has asked for is done, or void.
	settledAt time.Duration
}

// stopped says whether he has stopped a member of the source.
type stopped struct{ is bool }

func (p *pair) startOperator() {
	p.beginsAt, p.whims = p.now()+p.chance.Duration(2*time.Second, 20*time.Second), p.chance.Intn(5)
	p.deadline = p.chance.Duration(5*time.Second, 30*time.Second)
	p.thaws = p.chance.Permille(400)
	p.renew()
	p.lookAtStatus()
}

func (p *pair) lookAtStatus() {
	p.after(0, 400*time.Millisecond, func() {
		ask(p, p.anyOf(p.shadow), &call.ShadowStatus, &inspectpb.ShadowStatusRequest{},
			func(s *inspectpb.ShadowStatus, err error) {
				if err == nil && s.GetPhase() == statemachine.Promoted.String() &&
					len(s.GetSourceEndpoints()) == 0 {
					p.failf("published figures are true", "the status omits --follow: %v", s)
				}
				if err == nil && s.GetStep() == p.newest.Step && p.now() >= p.beginsAt {
					if s.GetPhase() != p.newest.Phase.String() && p.newest.Step > 0 {
						p.failf("published figures are true", "the status is %v, and the state %+v", s, p.newest)
					}
					p.act(p.newest.Phase, s.GetStep())
				}
				p.lookAtStatus()
			})
	})
}

func (p *pair) command(action inspectpb.ShadowCommand_Action, step uint64) {
	p.commanded = true
	p.shadow.Story.Say("the operator says %v in step %d", action, step)
	c := &inspectpb.ShadowCommand{Action: action, Step: step, DeadlineMs: p.deadline.Milliseconds()}
	if action == inspectpb.ShadowCommand_ATTEST {
		for _, m := range p.newest.Source.Members {
			c.StoppedMembers = append(c.StoppedMembers, m.ID)
		}
	}
	if action == inspectpb.ShadowCommand_FORCE {
		c.BumpRevision = 1_000_000
	}
	ask(p, p.anyOf(p.shadow), &call.ShadowCommand, c, ignore)
}

func (p *pair) whim(permille int) bool {
	has := p.whims > 0 && (!p.healed || p.now() < p.restAt) && p.chance.Permille(permille)
	if has {
		p.whims--
	}
	return has
}

func (p *pair) act(phase statemachine.Phase, step uint64) {
	runs := slices.IndexFunc(p.source.Seats, func(s *cluster.Seat) bool {
		return !cluster.Local[stopped](s).is
	})
	// Once he has declared the source stopped, he does not start it.
	revivable := phase == statemachine.Silent && p.confirmed != step && !p.vanishes
	switch leader := p.shadow.Leader(); {
	case phase <= statemachine.Copying || phase == statemachine.Promoted:
	case p.severed || p.now() < p.resumesAt:
	case p.doomed && runs >= 0:
		p.stop(p.source.Seats[runs])
	case p.doomed:
		p.command(inspectpb.ShadowCommand_FORCE, 0)
	case phase.Promoting() && leader != nil && p.whim(80):
		leader.Crash(p.chance.Permille(500))
		leader.StartSoon()
	case phase.Promoting() && p.whim(40):
		p.command(inspectpb.ShadowCommand_ABORT, 0)
	case phase.Promoting() && p.whim(80), phase == statemachine.Freezing && p.whim(200):
		p.interrupt()
	case (phase == statemachine.Frozen && runs == 0 || revivable) &&
		p.thaws && (!p.healed || p.now() < p.restAt) && p.chance.Permille(600):
		p.thawUnobserved()
	case phase <= statemachine.Freezing:
		// A comparison of hashes says nothing without keys.
		if p.revive(); phase == statemachine.Shadowing && p.anchor > 0 && p.own.revision >= p.anchor {
			p.command(inspectpb.ShadowCommand_PROMOTE, 0)
		}
	case phase == statemachine.Frozen && runs == 0 && p.whim(400):
		p.meddle()
	case revivable && p.whim(600):
		p.revive()
	case runs >= 0:
		p.stopIfFrozen(p.source.Seats[runs])
	case phase == statemachine.Frozen && p.vanishes:
		p.command(inspectpb.ShadowCommand_ATTEST, step)
	case phase == statemachine.Silent:
		p.confirmed = step
		p.command(inspectpb.ShadowCommand_CONFIRM, step)
	}
}

// stopIfFrozen stops a member of the source, unless he has changed that, and the shadow has yet to
// see it. He does not look at revisions or leases.
func (p *pair) stopIfFrozen(s *cluster.Seat) {
	switch {
	case p.now() < p.settledAt:
	case p.blind && p.own.users != p.theirs.users:
		p.command(inspectpb.ShadowCommand_ABORT, 0)
	case p.theirs.frozen && p.own.users == p.theirs.users:
		p.stop(s)
	default:
		p.revive()
	}
}

func (p *pair) stop(s *cluster.Seat) {
	p.shadow.Story.Say("the operator stops %s of the source", s)
	s.Absent, cluster.Local[stopped](s).is = true, true
	p.source.World.At(p.now(), world.Fault, func() { s.Crash(false) })
}

func (p *pair) revive() {
	for _, s := range p.source.Seats {
		if byHand := cluster.Local[stopped](s); byHand.is {
			s.Absent, byHand.is = false, false
			p.source.World.At(p.now(), world.Fault, p.source.StartAll)
		}
	}
}

// unsettle notes a request to the source that may take effect for a while.
func (p *pair) unsettle() { p.settledAt = p.now() + 4*time.Second + p.source.Setup.RequestTimeout() }

// meddle changes what a frozen source lets change.
func (p *pair) meddle() {
	if p.chance.Permille(400) {
		p.changeUsers()
		return
	}
	p.liftAlarm()
}

func (p *pair) liftAlarm() {
	p.unsettle()
	p.shadow.Story.Say("the operator lifts the source's alarm")
	lift := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_CORRUPT}
	ask(p, p.anyOf(p.source), &call.Alarm, lift, ignore)
}

// changeUsers changes the source's users, with passwords that are hashed already.
func (p *pair) changeUsers() {
	name, hash := []string{statemachine.RootName, "guest"}[p.chance.Intn(2)], string(p.value())
	all := [][]*pb.InternalRaftRequest{
		{{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, HashedPassword: hash}},
			{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}},
			{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: name}},
			{AuthEnable: &pb.AuthEnableRequest{},
				Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: hash}}},
		{{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: name, HashedPassword: hash}}},
		{{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: name}}},
		{{AuthDisable: &pb.AuthDisableRequest{}}},
	}[p.chance.Weighted([]int{4, 3, 1, 1})]
	if p.blind { // with authentication, etcd 3.4 cannot be promoted
		all = all[:min(len(all), 3)]
	}
	p.unsettle()
	visit(p, p.anyOf(p.source), func(m *cluster.Process, _ func(bool, error)) {
		for _, r := range all {
			statemachine.Itself.Sign(r)
			m.Member.Propose(node.Rank{}, r, ignore)
		}
	}, ignore)
}
