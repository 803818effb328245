package check

import (
	"errors"
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A member that leaves too early, or votes too early, does harm only if the leader fails just then.
// So this file checks the quorum that remains after each such step.

const (
	invariantDeparture = "a quorum remains without a member that leaves"
	invariantNewVoter  = "a new voter has caught up"
)

func (c *Checks) addQuorumChecks() {
	c.On.Failed.Add(func(p *cluster.Process, err error) {
		if errors.Is(err, membership.ErrRemoved) && c.format >= format.Departures {
			c.checkExit(p.Replica)
		}
	})
}

// checkExit checks a removed member's exit. Three or more voters must survive their leader too,
// which may be the only one that knows of the removal.
func (c *Checks) checkExit(gone *cluster.Replica) {
	voters := c.Memberships.Current().Voters
	i := slices.IndexFunc(c.Replicas, func(s *cluster.Replica) bool {
		return s.Process != nil && s.Process.Role == core.Leader &&
			slices.Contains(voters, uint64(s.Peer.ID))
	})
	if len(voters) >= 3 && i >= 0 {
		c.checkDeparture(gone, c.Replicas[i])
		return
	}
	c.checkDeparture(gone)
}

// checkDeparture checks that the others would elect a leader from their disks alone.
func (c *Checks) checkDeparture(gone ...*cluster.Replica) {
	if !c.bootsImages() {
		return
	}
	c.withSideWorld(func(w *sideWorld) {
		if !skips.ImageDeparture.SkipIf(&c.Counts, !w.startAll(gone...), skips.UnreadyRemainder) {
			skips.ImageDeparture.Pass(&c.Counts)
			w.requireLeader(invariantDeparture, gone...)
		}
	})
}

// checkQuorumAfter checks a membership change when it is first applied.
func (c *Checks) checkQuorumAfter(
	change *logentry.MemberChange, before []logentry.MemberInfo, result cluster.Change,
) {
	id := change.Member.ID
	is := func(m logentry.MemberInfo) bool { return m.ID == id }
	i, j := slices.IndexFunc(before, is), slices.IndexFunc(result.Members, is)
	switch {
	case j < 0:
	case i < 0:
		c.steps.admittedAt[id] = result.Index
		for _, s := range c.Replicas {
			if change.Kind == logentry.Replace && uint64(s.Peer.ID) == change.Member.Replaces {
				c.checkDeparture(s) // its data is set aside next
			}
		}
	case before[i].Vacant && !result.Members[j].Vacant:
		c.steps.admittedAt[id] = result.Index
	case !before[i].Votes() && result.Members[j].Votes():
		// The leader has compared the member's log with its own, at some time since the admission.
		has, admitted := c.steps.durableEnds[id].Index, c.steps.admittedAt[id]
		if has*10 < admitted*9 {
			c.Failf(invariantNewVoter, "entry %d makes %s a voter. It was admitted by entry %d, "+
				"and has fsynced only entry %d", result.Index, c.NameOf(port.MemberID(id)),
				admitted, has)
		}
	}
}
