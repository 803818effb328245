package request

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

var (
	markForwardedLate   = mark.New("a batch is sent to a member that leads no more")
	markForwardedTwice  = mark.New("a batch comes to the leader again, and is in its log already")
	markProposalDropped = mark.Rare("raft drops a proposal, mostly as it hands leadership over")
)

// Appender appends the batches of all members to the leader's Raft log. It tracks each batch until
// it is applied, so that a retry is not appended again. This only saves log space: the state
// machine would not apply a duplicate.
type Appender struct {
	env  *core.Env
	raft *core.RawNode
	// inLog has the batches that were appended in this term and are not applied yet, each with the
	// leases that it revokes.
	inLog map[statemachine.Origin][]int64 // looked up, never ranged over
	// ending counts, for each lease, the requests in these batches that revoke it.
	ending map[int64]int // looked up, never ranged over
	// changes holds the membership changes, which enter the log one at a time.
	changes changeLog
	// knows is Hooks.HasStarted.
	knows func(id port.MemberID) bool
	// scratch is reused to decode forwarded batches, which are only inspected here.
	scratch statemachine.Scratch
}

// NewAppender returns the leader's side of the write path.
func NewAppender(c *core.Env, hooks *Hooks, writable *core.RawNode) *Appender {
	return &Appender{
		env:    c,
		raft:   writable,
		knows:  hooks.HasStarted,
		inLog:  make(map[statemachine.Origin][]int64),
		ending: make(map[int64]int),
	}
}

// Unapplied counts the batches that this leader has appended and not yet applied.
func (r *Appender) Unapplied() int { return len(r.inLog) }

// QueuedChanges counts the membership changes that wait to enter this leader's log.
func (r *Appender) QueuedChanges() int { return len(r.changes.waiting) }

// BeginTerm discards the state of the previous term.
func (r *Appender) BeginTerm() {
	clear(r.inLog)
	clear(r.ending)
	r.changes = changeLog{}
}

// Receive handles a batch that a follower has forwarded.
func (r *Appender) Receive(from port.MemberID, payload []byte) error {
	f, err := decodeForward(payload)
	if err != nil {
		return err
	}
	if !r.env.IsLeader() || r.env.Stopping() || f.term != 0 && f.term != r.env.Term() {
		markForwardedLate.Hit()
		return nil // the follower retries with the next leader
	}
	e, err := r.scratch.Decode(f.batch, r.env.Config().KnownFormat)
	defer r.scratch.Forget()
	if err != nil || e.Proposer != uint64(from) {
		r.env.Log(port.Warn, "dropped a malformed forwarded request", "from", from, "error", err)
		return nil
	}
	r.add(e, f.batch)
	return nil
}

// EntryApplied stops tracking a batch that has been applied.
func (r *Appender) EntryApplied(e *statemachine.Envelope) {
	for _, id := range r.inLog[e.Origin] {
		r.ending[id]--
		if r.ending[id] == 0 {
			delete(r.ending, id)
		}
	}
	delete(r.inLog, e.Origin)
	r.changeApplied(e)
}

// Revoking reports whether an unapplied batch of this leader revokes the lease.
func (r *Appender) Revoking(lease int64) bool { return r.ending[lease] > 0 }

// add appends an encoded batch to the leader's log, unless it is a duplicate. It reports whether
// the leader now has the batch.
func (r *Appender) add(e *statemachine.Envelope, encoded []byte) bool {
	if _, ok := r.inLog[e.Origin]; ok {
		markForwardedTwice.Hit()
		return true
	}
	if e.Change != nil {
		return r.addChange(e, encoded)
	}
	if err := r.raft.Propose(encoded); err != nil {
		markProposalDropped.Hit()
		// Raft drops a proposal during a leadership transfer, if it has learned of another leader
		// in this turn, or if too many entries are uncommitted. The proposer retries.
		if !errors.Is(err, raft.ErrProposalDropped) {
			r.env.Log(port.Warn, "raft refused a proposal", "error", err)
		}
		return false
	}
	ends := RevokedLeases(e.Requests)
	for _, id := range ends {
		r.ending[id]++
	}
	r.inLog[e.Origin] = ends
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
