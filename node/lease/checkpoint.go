package lease

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
)

var (
	markCheckpointTrimmed = mark.Rare("a lease is revoked while its checkpoint is queued")
	markResetAfterTerm    = mark.Rare(
		"a checkpoint reset completes after its leader's term has ended")
	markResetFailed = mark.Rare("the proposal of a checkpoint reset fails")
)

// TrimCheckpoints removes checkpoints from requests that this leader is about to append, if their
// lease is revoked or will be by that point in the log. A checkpoint names its lease only by id,
// and the id may belong to a new lease by then. It reports whether it removed any.
//
// A checkpoint of 0 stays, because it gives any lease its own full TTL.
func (l *Leader) TrimCheckpoints(requests []*pb.InternalRaftRequest) (trimmed bool) {
	obsolete := func(c *pb.LeaseCheckpoint) bool {
		// A lease that was granted in the meantime has no checkpoint, because Tick makes none while
		// these are queued.
		revoked := l.lessor == nil || l.lessor.CheckpointedTTL(c.GetID()) == 0
		return c.GetRemaining_TTL() > 0 && (revoked || l.hooks.Revoking(c.GetID()))
	}
	for _, r := range requests {
		if req := r.GetLeaseCheckpoint(); slices.ContainsFunc(req.GetCheckpoints(), obsolete) {
			markCheckpointTrimmed.Hit()
			req.Checkpoints = slices.DeleteFunc(req.Checkpoints, obsolete)
			trimmed = true
		}
	}
	return trimmed
}

// ResetCheckpoints proposes the checkpoints of 0 that renewals have required since the last turn.
// Many share one request, so that a renewal of all leases does not crowd out clients' proposals.
func (l *Leader) ResetCheckpoints() {
	termLessor := l.lessor
	for len(l.queuedResets) > 0 {
		n := min(len(l.queuedResets), l.env.Config().Limits.CheckpointsPerRequest)
		resets := l.queuedResets[:n:n]
		l.queuedResets = l.queuedResets[n:]
		req := &pb.LeaseCheckpointRequest{Checkpoints: make([]*pb.LeaseCheckpoint, n)}
		for i, c := range resets {
			req.Checkpoints[i] = &pb.LeaseCheckpoint{ID: c.id}
		}
		proposal := &pb.InternalRaftRequest{LeaseCheckpoint: req}
		l.proposer.ProposeInTerm(proposal, func(_ core.Applied, err error) {
			if l.lessor != termLessor {
				markResetAfterTerm.Hit()
				return // the term has ended
			}
			for _, c := range resets {
				termLessor.FinishReset(l.env.Now(), c.id, c.token, err == nil)
				if err != nil {
					// Raft may drop proposals for a while, as during a leadership transfer.
					markResetFailed.Hit()
					l.failedResets = append(l.failedResets, c.id)
				} else {
					l.resumeRenewals(c.id)
				}
			}
		})
	}
	l.queuedResets = nil
}

// ResettingCheckpoint reports whether a renewal waits for its checkpoint to be reset.
func (l *Leader) ResettingCheckpoint() bool { return len(l.awaitingReset) > 0 }

// maybeQueueReset queues a reset of the lease's checkpoint, unless one is already pending.
func (l *Leader) maybeQueueReset(id int64) {
	token := l.lessor.BeginReset(id)
	if token != 0 {
		l.queuedResets = append(l.queuedResets, checkpointReset{id, token})
		l.env.RequestTurn()
	}
}

// resumeRenewals continues the renewals that have waited for a reset of the lease's checkpoint.
func (l *Leader) resumeRenewals(id int64) {
	slots := l.awaitingReset[id]
	delete(l.awaitingReset, id)
	for _, s := range slots {
		l.execute(s)
	}
}

// assertCheckpoints checks the leases of a checkpoint request that was proposed and applied in this
// term.
//
// Invariant: the lessor knows of each checkpoint in the state, so that a renewal resets it, and a
// checkpoint is less than its lease's TTL. Only the leader that made a checkpoint can assert this,
// because the logs of older builds violate it.
func (l *Leader) assertCheckpoints(req *pb.LeaseCheckpointRequest) {
	for _, c := range req.GetCheckpoints() {
		lease, _ := l.env.Machine().Lease(c.GetID())
		noted := l.lessor.CheckpointedTTL(c.GetID())
		if lease.Remaining > 0 &&
			(noted <= 0 || noted > lease.Remaining || lease.Remaining >= lease.TTL) {
			l.env.Panicf("lease %x of %d s has a checkpoint of %d s, and the leader has noted %d s",
				lease.ID, lease.TTL, lease.Remaining, noted)
		}
	}
}
