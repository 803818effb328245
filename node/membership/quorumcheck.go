package membership

import (
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// checkStrict implements etcd's --strict-reconfig-check. It returns an error if the available
// members might not form a quorum after the change. It relies on this member's state and
// connections, so it only guards against operator mistakes: no safety property depends on it.
func (ch *Changes) checkStrict(c *logentry.MemberChange) error {
	var voters, started, connected int
	var target logentry.MemberInfo
	for _, m := range ch.env.Machine().Members() {
		if m.ID == c.Member.ID {
			target = m
		}
		// Only a quorum can activate a pending voter, so it cannot make up for a removed one.
		if m.Learner || m.Pending && c.Kind == logentry.Remove {
			continue
		}
		voters++
		if m.Name != "" {
			started++
		}
		if ch.isAvailable(m.ID, ch.env.Config().HealthyAfter) {
			connected++
		}
	}
	majority := func(of int) int { return of/2 + 1 }
	switch c.Kind {
	case logentry.AddVoter, logentry.AddLearner:
		// A sole voter may always add a second one, although it must then wait for it.
		if c.Kind == logentry.AddVoter && started < majority(voters+1) &&
			(started != 1 || voters != 1) {
			return statemachine.ErrNotEnoughStarted
		}
		if voters > 1 && connected < majority(voters+1) {
			return rpctypes.ErrGRPCUnhealthy
		}
	case logentry.Promote:
		if started+1 < majority(voters+1) {
			return statemachine.ErrNotEnoughStarted
		}
	case logentry.Remove:
		if target.ID == 0 || !target.Votes() {
			return nil
		}
		if target.Name != "" {
			started--
		}
		if started < majority(voters-1) {
			return statemachine.ErrNotEnoughStarted
		}
		// Removing an unavailable member does not reduce availability.
		if ch.isAvailable(target.ID, 0) && connected-1 < majority(voters-1) {
			return rpctypes.ErrGRPCUnhealthy
		}
	}
	return nil
}

// isAvailable reports whether a member takes entries, and is this one or has been connected for
// longer than d.
func (ch *Changes) isAvailable(id uint64, d time.Duration) bool {
	member := port.MemberID(id)
	return !ch.isFull(member) && (member == ch.env.ID() || ch.ports.Network.ConnectedFor(member) > d)
}
