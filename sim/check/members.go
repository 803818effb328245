package check

import (
	"slices"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/logentry"
)

// checkMemberChange compares the result of a membership change with what it requests. All members
// would agree on a wrong result, and a repair has no client whose response could show one.
func (c *Checks) checkMemberChange(result cluster.Change) {
	if !result.Newest {
		return
	}
	before, change := c.steps.members, c.steps.change
	c.steps.members = result.Members
	if change == nil || c.steps.changeIndex != result.Index || before == nil {
		return
	}
	c.checkQuorumAfter(change, before, result)
	for _, got := range result.Members {
		want := expectedMember(before, change, got.ID)
		same := func(m logentry.MemberInfo) bool {
			return m.ID == got.ID && m.Learner == got.Learner &&
				slices.Equal(m.PeerURLs, got.PeerURLs)
		}
		// A change may be refused as it is applied; its client's response is checked for that.
		if !same(want) && !slices.ContainsFunc(before, same) {
			c.Failf("a membership change does what it says", "after entry %d, %s has learner=%v "+
				"and the URLs %v, instead of learner=%v and %v", result.Index,
				c.NameOf(port.MemberID(got.ID)), got.Learner, got.PeerURLs,
				want.Learner, want.PeerURLs)
		}
	}
}

// expectedMember returns a member's role and peer URLs after a change that has taken effect.
func expectedMember(
	before []logentry.MemberInfo, change *logentry.MemberChange, id uint64,
) logentry.MemberInfo {
	find := func(id uint64) (m logentry.MemberInfo) {
		for _, candidate := range before {
			if candidate.ID == id {
				m = candidate
			}
		}
		return m
	}
	want := find(id)
	want.ID = id
	if id != change.Member.ID {
		return want
	}
	switch change.Kind {
	case logentry.AddVoter, logentry.AddLearner:
		want.Learner = change.Kind == logentry.AddLearner
		want.PeerURLs = change.Member.PeerURLs
	case logentry.Replace:
		want.Learner = find(change.Member.Replaces).Learner
		want.PeerURLs = change.Member.PeerURLs
	case logentry.Promote:
		want.Learner = false
	case logentry.UpdatePeerURLs:
		want.PeerURLs = change.Member.PeerURLs
	}
	return want
}
