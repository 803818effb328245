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

// Appender are the batches, of any member, that this member as leader of its term has put into its log and not applied yet. A batch that is
// forwarded again meanwhile is not appended again. (Should one be, it is not applied again.)
type Appender struct {
	env  *core.Env
	raft *core.RawNode // batches and changes of the members go into its log
	// inLog has these batches, each with the leases that it ends.
	inLog map[statemachine.Origin][]int64 // looked up, never ranged over
	// ending counts, for each lease, the requests in these batches that end it.
	ending map[int64]int // looked up, never ranged over
	// changes go into the log one at a time; see changelog.go.
	changes changeLog
	// knows is acquaintance.knows.
	knows func(id port.MemberID) bool
	// scratch is for a forwarded batch, which is only looked at here.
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

// BeginTerm forgets what this member did as leader of another term.
func (r *Appender) BeginTerm() {
	clear(r.inLog)
	clear(r.ending)
	r.changes = changeLog{}
}

var markForwardedLate = mark.New("a batch is sent to a member that leads no more")

// Receive takes another member's batch.
func (r *Appender) Receive(from port.MemberID, payload []byte) error {
	f, err := decodeForward(payload)
	if err != nil {
		return err
	}
	if !r.env.IsLeader() || r.env.Stopping() || f.term != 0 && f.term != r.env.Term() {
		markForwardedLate.Hit()
		return nil // the follower sends it again, to whoever leads then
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

var (
	markForwardedTwice  = mark.New("a batch comes to the leader again, and is in its log already")
	markProposalDropped = mark.Rare("raft drops a proposal, mostly as it hands leadership over")
)

// add appends an encoded batch to the log of this leader, unless it is there already. It reports whether it is there.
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
		// Dropped: raft hands leadership over, has heard of another leader in this very turn, or has too much that is not committed. It is sent again later.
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

// EntryApplied notes that a batch is applied.
func (r *Appender) EntryApplied(e *statemachine.Envelope) {
	for _, id := range r.inLog[e.Origin] {
		if r.ending[id]--; r.ending[id] == 0 {
			delete(r.ending, id)
		}
	}
	delete(r.inLog, e.Origin)
	r.changeApplied(e)
}

// Revoking says whether a request that ends a lease is in this leader's log and not applied yet.
func (r *Appender) Revoking(lease int64) bool { return r.ending[lease] > 0 }

// RevokedLeases lists the leases that a batch ends, unless it is refused.
func RevokedLeases(requests []*pb.InternalRaftRequest) (ids []int64) {
	for _, r := range requests {
		if r.GetLeaseRevoke() != nil {
			ids = append(ids, r.GetLeaseRevoke().GetID())
		}
	}
	return ids
}
