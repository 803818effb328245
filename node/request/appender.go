package request

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

var (
	markForwardedLate   = mark.New("a batch is forwarded to a member that no longer leads")
	markForwardedTwice  = mark.New("a leader receives a batch that it already has")
	markProposalDropped = mark.Rare("Raft drops a proposal, as during a leadership transfer")
)

// Appender appends the batches of all members to the leader's Raft log. It tracks each batch until
// it is applied, so that a retry is not appended again. This only saves log space: the state
// machine would not apply a duplicate.
type Appender struct {
	env  *core.Env
	raft *core.RawNode
	// unapplied has the batches that were appended in this term and are not applied yet, each with
	// the leases that it revokes.
	unapplied map[logentry.Origin][]int64 // looked up, never ranged over
	// revoking counts, for each lease, the requests in these batches that revoke it.
	revoking map[int64]int // looked up, never ranged over
	// confChanges holds the membership changes, which enter the log one at a time.
	confChanges confChangeQueue
	// hasStarted is Hooks.HasStarted.
	hasStarted func(id port.MemberID) bool
	successor  func() port.MemberID // Hooks.Successor
	// scratch is reused to decode forwarded batches, which are only inspected here.
	scratch logentry.Scratch
}

// NewAppender returns the leader's side of the write path.
func NewAppender(env *core.Env, hooks *Hooks, raft *core.RawNode) *Appender {
	return &Appender{
		env:        env,
		raft:       raft,
		hasStarted: hooks.HasStarted,
		successor:  hooks.Successor,
		unapplied:  make(map[logentry.Origin][]int64),
		revoking:   make(map[int64]int),
	}
}

// Unapplied counts the batches that this leader has appended and not yet applied.
func (a *Appender) Unapplied() int { return len(a.unapplied) }

// QueuedChanges counts the membership changes that wait to enter this leader's log.
func (a *Appender) QueuedChanges() int { return len(a.confChanges.queued) }

// BeginTerm discards the state of the previous term.
func (a *Appender) BeginTerm() {
	clear(a.unapplied)
	clear(a.revoking)
	a.confChanges = confChangeQueue{}
}

// Receive handles a batch that a follower has forwarded.
func (a *Appender) Receive(from port.MemberID, payload []byte) error {
	msg, err := decodeForward(payload)
	if err != nil {
		return err
	}
	if !a.env.IsLeader() || a.env.Stopping() || msg.term != 0 && msg.term != a.env.Term() {
		markForwardedLate.Hit()
		return nil // the follower retries with the next leader
	}
	e, err := a.scratch.Decode(msg.batch, a.env.Config().KnownFormat)
	defer a.scratch.Forget()
	if err != nil || e.Proposer != uint64(from) {
		a.env.Log(port.Warn, "dropped a malformed forwarded request", "from", from, "error", err)
		return nil
	}
	a.appendBatch(e, msg.batch)
	return nil
}

// EntryApplied stops tracking a batch that has been applied.
func (a *Appender) EntryApplied(e *logentry.Proposal) {
	for _, id := range a.unapplied[e.Origin] {
		a.revoking[id]--
		if a.revoking[id] == 0 {
			delete(a.revoking, id)
		}
	}
	delete(a.unapplied, e.Origin)
	a.confChangeApplied(e)
}

// Revoking reports whether an unapplied batch of this leader revokes the lease.
func (a *Appender) Revoking(lease int64) bool { return a.revoking[lease] > 0 }

// appendBatch appends an encoded batch to the leader's log, unless it is a duplicate. It reports
// whether the leader now has the batch.
func (a *Appender) appendBatch(e *logentry.Proposal, encoded []byte) bool {
	if _, ok := a.unapplied[e.Origin]; ok {
		markForwardedTwice.Hit()
		return true
	}
	if e.Change != nil {
		return a.queueConfChange(e, encoded)
	}
	if err := a.raft.Propose(encoded); err != nil {
		markProposalDropped.Hit()
		// Raft drops a proposal during a leadership transfer, if it has learned of another leader
		// in this turn, or if too many entries are uncommitted. The proposer retries.
		if !errors.Is(err, raft.ErrProposalDropped) {
			a.env.Log(port.Warn, "raft refused a proposal", "error", err)
		}
		return false
	}
	revoked := RevokedLeases(e.Requests)
	for _, id := range revoked {
		a.revoking[id]++
	}
	a.unapplied[e.Origin] = revoked
	return true
}

// RevokedLeases returns the leases that the requests revoke if they succeed.
func RevokedLeases(requests []*pb.InternalRaftRequest) (ids []int64) {
	for _, r := range requests {
		if r.GetLeaseRevoke() != nil {
			ids = append(ids, r.GetLeaseRevoke().GetID())
		}
	}
	return ids
}
