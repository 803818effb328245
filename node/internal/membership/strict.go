package membership

import (
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// endangers implements etcd's --strict-reconfig-check. It returns an error if the available members
// might not form a quorum after the change. It relies on this member's state and connections, so it
// only guards against operator mistakes: no safety property depends on it.
func (ch *Changes) endangers(c *statemachine.MemberChange) error {
	var voters, started, connected int
	var one statemachine.MemberInfo
	for _, m := range ch.env.Machine().Members() {
		if m.ID == c.Member.ID {
			one = m
		}
		if m.Learner {
			continue
		}
		voters++
		if m.Name != "" {
			started++
		}
		if ch.reaches(m.ID, ch.env.Config().HealthyAfter) {
			connected++
		}
	}
	majority := func(of int) int { return of/2 + 1 }
	switch c.Kind {
	case statemachine.AddVoter, statemachine.AddLearner:
		// A sole voter may always add a second one, although it must then wait for it.
		if c.Kind == statemachine.AddVoter && started < majority(voters+1) &&
			(started != 1 || voters != 1) {
			return statemachine.ErrNotEnoughStarted
		}
		if voters > 1 && connected < majority(voters+1) {
			return rpctypes.ErrGRPCUnhealthy
		}
	case statemachine.Promote:
		if started+1 < majority(voters+1) {
			return statemachine.ErrNotEnoughStarted
		}
	case statemachine.Remove:
		if one.ID == 0 || one.Learner {
			return nil
		}
		if one.Name != "" {
			started--
		}
		if started < majority(voters-1) {
			return statemachine.ErrNotEnoughStarted
		}
		// Removing an unreachable member does not reduce availability.
		if ch.reaches(one.ID, 0) && connected-1 < majority(voters-1) {
			return rpctypes.ErrGRPCUnhealthy
		}
	}
	return nil
}

// reaches reports whether id is this member, or has been connected for longer than d.
func (ch *Changes) reaches(id uint64, d time.Duration) bool {
	return port.MemberID(id) == ch.env.ID() || ch.ports.Network.ConnectedFor(port.MemberID(id)) > d
}

var markStrands = mark.Rare("a removal is refused, as those who have begun would be no majority")

// strandsNewborns rejects the removal of a voter if the initialized voters would not form a quorum
// after it, even without Change.Strict. In etcd it suffices to start the other voters. Here a
// leader must admit them, and none could be elected. Two voters are exempt: one admits the other.
func (ch *Changes) strandsNewborns(c *statemachine.MemberChange) error {
	begun := func(id uint64) bool {
		return port.MemberID(id) == ch.env.ID() || ch.knows(port.MemberID(id))
	}
	voters := ch.env.ConfState().GetVoters()
	if c.Kind != statemachine.Remove || !slices.Contains(voters, c.Member.ID) ||
		!begun(c.Member.ID) {
		return nil
	}
	left := len(voters) - 1
	unborn := 0
	for _, id := range voters {
		if !begun(id) {
			unborn++
		}
	}
	if unborn < 2 || left-unborn > left/2 {
		return nil
	}
	markStrands.Hit()
	return statemachine.ErrNotEnoughStarted
}
