package check

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/statemachine"
)

// stuckTimeouts is how many election timeouts a member lags before it may lose its alarm. A leader
// waits for 20 by its own clock, which may run fast.
const stuckTimeouts = 15

// checkAlarmCleared checks that a member clears another one's NOSPACE alarm only with a cause: one
// of the two has recently had a fault that hides signs of life, or a restart, or the alarm's owner
// has long been stuck behind the leader, so that it may never apply a compaction.
func (c *Checks) checkAlarmCleared(proposer uint64, r *pb.InternalRaftRequest) {
	a := r.GetAlarm()
	if a.GetAction() != pb.AlarmRequest_DEACTIVATE || a.GetAlarm() != pb.AlarmType_NOSPACE ||
		r.GetHeader().GetAuthRevision() != statemachine.CertAuthRevision || r.GetHeader().GetUsername() != "" ||
		a.GetMemberID() == proposer {
		return
	}
	i := slices.IndexFunc(c.Replicas, func(s *cluster.Replica) bool {
		return uint64(s.Peer.ID) == a.GetMemberID()
	})
	// A stopping member has left Raft, although its last backup upload may keep it running.
	if i < 0 || c.Replicas[i].Removed || c.Replicas[i].Process == nil || c.Replicas[i].Stopping ||
		c.Setup.DialByAddress {
		return
	}
	ledAt, behind := c.Led[c.Replicas[i].Process.Member.Status().Applied+1]
	stuck := behind && time.Duration(c.Now()-ledAt) > stuckTimeouts*c.Setup.ElectionTimeout()
	if skips.StuckAlarm.If(&c.Counts, stuck) {
		return
	}
	window := 3 * c.Setup.ElectionTimeout()
	within := func(d time.Duration, match func(effect.Span) bool) bool {
		return slices.ContainsFunc(c.Effects.ActiveWithin(c.World.Now()-d, c.World.Now()), match)
	}
	const inFlight = 5 * time.Second // a delayed message outlasts its fault
	disturbed := within(window, func(e effect.Span) bool { return e.Host != nil }) ||
		within(window+inFlight, func(e effect.Span) bool { return e.Peer != nil }) ||
		slices.ContainsFunc(c.Present(), func(s *cluster.Replica) bool { return s.Host.FaultFree() < window })
	if !disturbed && time.Duration(c.Now()-c.steps.electedAt[c.Last]) > window {
		c.Failf("an alarm stays while its member needs it",
			"%x has cleared the NOSPACE alarm of %s, which runs and is connected", proposer, c.Replicas[i].Name)
	}
}
