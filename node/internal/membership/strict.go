package membership

import (
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// What etcd's --strict-reconfig-check refuses: a change after which the members that are there might not be a majority. This member judges by what it knows, and by
// whom it can reach. So it is a guard against mistakes of operators; nothing that was promised rests on it.

// endangers returns the error that refuses a change; nil: the cluster stands it.
func (ch *Changes) endangers(c *statemachine.MemberChange) error {
	voters, started, connected := 0, 0, 0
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
		// A member that is alone may always have a second one, though it must then wait for it.
		if c.Kind == statemachine.AddVoter && started < majority(voters+1) && (started != 1 || voters != 1) {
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
		// Who is not there is no loss.
		if ch.reaches(one.ID, 0) && connected-1 < majority(voters-1) {
			return rpctypes.ErrGRPCUnhealthy
		}
	}
	return nil
}

// reaches says whether this member has been connected to another one, or to itself, for some time.
func (ch *Changes) reaches(id uint64, longer time.Duration) bool {
	return port.MemberID(id) == ch.env.ID() || ch.ports.Network.ConnectedFor(port.MemberID(id)) > longer
}

var markStrands = mark.Rare("a removal is refused, as those who have begun would be no majority")

// strandsNewborns refuses, strict or not, the removal of a voter after which those who have a log
// would be no majority. In etcd the others need only be started then. Here a leader has to let them
// in, and none could ever be elected. Of two voters, one lets the other in.
func (ch *Changes) strandsNewborns(c *statemachine.MemberChange) error {
	begun := func(id uint64) bool { return port.MemberID(id) == ch.env.ID() || ch.knows(port.MemberID(id)) }
	voters := ch.env.ConfState().GetVoters()
	if c.Kind != statemachine.Remove || !slices.Contains(voters, c.Member.ID) || !begun(c.Member.ID) {
		return nil
	}
	left, unborn := len(voters)-1, 0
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
