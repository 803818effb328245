package lease

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
)

var (
	markCheckpointOutrun = mark.Rare("a lease ends while its checkpoint is about to be proposed")
	markClearOther       = mark.Rare("a checkpoint is taken back, and its leader has been " +
		"deposed meanwhile")
	markClearFailed = mark.Rare("raft does not take the request that takes a checkpoint back")
)

// TrimCheckpoints removes checkpoints from requests that this leader is about to append, if their
// lease is revoked or will be by that point in the log. A checkpoint names its lease only by id,
// and the id may belong to a new lease by then. It reports whether it removed any.
//
// A checkpoint of 0 stays, because it gives any lease its own full TTL.
func (l *Leader) TrimCheckpoints(requests []*pb.InternalRaftRequest) (trimmed bool) {
	outrun := func(c *pb.LeaseCheckpoint) bool {
		// A lease that was granted in the meantime has no checkpoint, because Tick makes none while
		// these are queued.
		gone := l.lessor == nil || l.lessor.Noted(c.GetID()) == 0
		return c.GetRemaining_TTL() > 0 && (gone || l.hooks.Revoking(c.GetID()))
	}
	for _, r := range requests {
		if all := r.GetLeaseCheckpoint(); slices.ContainsFunc(all.GetCheckpoints(), outrun) {
			markCheckpointOutrun.Hit()
			all.Checkpoints = slices.DeleteFunc(all.Checkpoints, outrun)
			trimmed = true
		}
	}
	return trimmed
}

// ResetCheckpoints proposes the checkpoints of 0 that renewals have required since the last turn.
// Many share one request, so that a renewal of all leases does not crowd out clients' proposals.
func (l *Leader) ResetCheckpoints() {
	of := l.lessor
	for len(l.toClear) > 0 {
		n := min(len(l.toClear), l.env.Config().Limits.CheckpointsPerRequest)
		part := l.toClear[:n:n]
		l.toClear = l.toClear[n:]
		request := &pb.LeaseCheckpointRequest{Checkpoints: make([]*pb.LeaseCheckpoint, n)}
		for i, c := range part {
			request.Checkpoints[i] = &pb.LeaseCheckpoint{ID: c.id}
		}
		proposal := &pb.InternalRaftRequest{LeaseCheckpoint: request}
		l.proposer.ProposeInTerm(proposal, func(_ core.Applied, err error) {
			if l.lessor != of {
				markClearOther.Hit()
				return // the term has ended
			}
			for _, c := range part {
				of.Cleared(l.env.Now(), c.id, c.token, err == nil)
				if err != nil {
					// Raft may drop proposals for a while, as during a leadership transfer.
					markClearFailed.Hit()
					l.again = append(l.again, c.id)
				} else {
					l.answerCleared(c.id)
				}
			}
		})
	}
	l.toClear = nil
}

// ResettingCheckpoint reports whether a renewal waits for its checkpoint to be reset.
func (l *Leader) ResettingCheckpoint() bool { return len(l.clearing) > 0 }

// maybeClear queues a reset of the lease's checkpoint, unless one is already pending.
func (l *Leader) maybeClear(id int64) {
	token := l.lessor.Clearing(id)
	if token != 0 {
		l.toClear = append(l.toClear, clearance{id, token})
		l.env.RequestTurn()
	}
}

// answerCleared resumes the renewals that have waited for a reset of the lease's checkpoint.
func (l *Leader) answerCleared(id int64) {
	slots := l.clearing[id]
	delete(l.clearing, id)
	for _, s := range slots {
		l.answerItem(s)
	}
}

// assertNoted checks the leases of a checkpoint request that was proposed and applied in this term.
//
// Invariant: the lessor knows of each checkpoint in the state, so that a renewal resets it, and a
// checkpoint is less than its lease's TTL. Only the leader that made a checkpoint can assert this,
// because the logs of older builds violate it.
func (l *Leader) assertNoted(request *pb.LeaseCheckpointRequest) {
	for _, c := range request.GetCheckpoints() {
		held, _ := l.env.Machine().Lease(c.GetID())
		noted := l.lessor.Noted(c.GetID())
		if held.Remaining > 0 &&
			(noted <= 0 || noted > held.Remaining || held.Remaining >= held.TTL) {
			l.env.Panicf("lease %x of %d s has a checkpoint of %d s, and the leader has noted %d s",
				held.ID, held.TTL, held.Remaining, noted)
		}
	}
}
