package check

import (
	"fmt"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
)

// A stale read index rarely reaches a client: the member has usually applied more by the time it
// serves the read, and the missed write must concern the same keys. So each read is checked when
// its index is confirmed, whether by heartbeats, by the leader alone or by a leader-follower pair.

const invariantReadIndex = "a read index covers all that was committed when the read began"

func (c *Checks) addReadChecks() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ports.TraceRead = c.stateOf(p).beginRead
	})
	c.On.TurnEnded.Add(func(p *cluster.Process) bool {
		c.stateOf(p).checkLocalRead()
		return false
	})
}

// beginRead implements node.Ports.TraceRead.
func (ps *processState) beginRead() (confirmed func(index uint64)) {
	committed := ps.checks.steps.commits.Highest()
	began := ps.checks.Now()
	return func(index uint64) {
		if index < committed {
			ps.failStaleRead(index, committed, began)
		}
	}
}

// checkLocalRead checks the read that a sole member would serve now, without a ReadIndex request.
// Such a member may have committed entries that wait for values, which no client can have seen. So
// the bound is the last entry that any member has applied.
func (ps *processState) checkLocalRead() {
	v, ok := ps.Member.TryLinearize()
	if !ok {
		return
	}
	defer v.Release()
	index, _ := v.Applied()
	if applied := ps.checks.Next - 1; index < applied && !ps.Failed {
		ps.failStaleRead(index, applied, ps.checks.Now())
	}
}

func (ps *processState) failStaleRead(index, committed uint64, began int64) {
	ps.checks.Fail(&cluster.Failure{
		Invariant: invariantReadIndex,
		Message: fmt.Sprintf("%s began a read at %s, when entry %d was committed. The read is "+
			"confirmed with index %d", ps.Replica.Name, observed.FormatTime(began), committed, index),
		Subject: observed.Subject{
			Members: []uint64{uint64(ps.Replica.Peer.ID)},
			Entries: []uint64{index, committed},
		},
	})
}
