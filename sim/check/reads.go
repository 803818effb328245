package check

import (
	"fmt"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
)

// A stale read index rarely reaches a client: the member has usually applied more by the time it
// serves the read, and the missed write must concern the same keys. So each read is checked when
// its index is confirmed, whether by heartbeats, by the leader alone or by a leader-follower pair.

const promiseReadIndex = "a read index covers all that was committed when the read began"

func (c *Checks) listenToReads() {
	c.On.Wiring.Add(func(p *cluster.Process, ports *node.Ports) {
		ports.TraceRead = c.lifeOf(p).beginRead
	})
	c.On.TurnEnded.Add(func(p *cluster.Process) bool {
		c.lifeOf(p).checkLocalRead()
		return false
	})
}

// beginRead implements node.Ports.TraceRead.
func (r *life) beginRead() (confirmed func(index uint64)) {
	committed := r.checks.steps.commits.Highest()
	began := r.checks.Now()
	return func(index uint64) {
		if index < committed {
			r.staleRead(index, committed, began)
		}
	}
}

// checkLocalRead checks the read that a sole member would serve now, without a ReadIndex request.
// Such a member may have committed entries that wait for values, which no client can have seen. So
// the bound is the last entry that any member has applied.
func (r *life) checkLocalRead() {
	v, ok := r.Member.TryLinearize()
	if !ok {
		return
	}
	defer v.Release()
	index, _ := v.Applied()
	if applied := r.checks.Next - 1; index < applied && !r.Failed {
		r.staleRead(index, applied, r.checks.Now())
	}
}

func (r *life) staleRead(index, committed uint64, began int64) {
	r.checks.Fail(&cluster.Failure{
		Promise: promiseReadIndex,
		Story: fmt.Sprintf("%s began a read at %s, when entry %d was committed. The read is "+
			"confirmed with index %d", r.Seat.Name, linearizability.Clock(began), committed, index),
		Subject: linearizability.Subject{
			Members: []uint64{uint64(r.Seat.Peer.ID)},
			Entries: []uint64{index, committed},
		},
	})
}
