package request

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ErrTermChanged fails a term-scoped proposal that was not applied before the term or the leader
// changed, or that Raft dropped.
var ErrTermChanged = errors.New("node: the term changed while the proposal was pending")

// errAlreadyRevoked fails the expiry of a lease that another request has revoked first.
var errAlreadyRevoked = errors.New("node: an earlier Raft log entry already revokes this lease")

var (
	markInTermDropped = mark.Rare(
		"a term-scoped proposal fails because the term has ended or Raft drops it")
	markAlreadyRevoked = mark.Staged("another request revokes a lease while its expiry is queued")
)

// ProposeInTerm proposes a term-scoped request: one that is valid only while this member leads, for
// example because it depends on the leader's clock. The request enters the log in the current term
// or never. It is not forwarded, and not retried after a leader change. Term-scoped requests go
// before ordinary ones, in batches of their own.
//
// done is called as for Propose. After an error, an entry that is already in the log may still be
// applied.
func (p *Proposals) ProposeInTerm(request *pb.InternalRaftRequest, done func(core.Applied, error)) {
	statemachine.MemberCaller.Sign(request)
	p.env.RequestTurn()
	prop := newPendingRequest(core.Priority{}, request)
	prop.term = p.env.Term()
	p.window.AddInTerm(p.env.Now(), prop, proto.Size(request), done)
}

// ProposeFormat is ProposeInTerm for an upgrade of the cluster's format version.
func (p *Proposals) ProposeFormat(to format.Version, done func(core.Applied, error)) {
	p.env.RequestTurn()
	p.window.AddInTerm(p.env.Now(), pendingRequest{upgrade: to, term: p.env.Term()}, 0, done)
}

// ProposeBackupNote is ProposeInTerm for the progress of the continuous backup, with its timestamp.
func (p *Proposals) ProposeBackupNote(
	n *logentry.BackupNote, unixMs int64, done func(core.Applied, error),
) {
	p.env.RequestTurn()
	note := &logentry.Proposal{Note: n, UnixMs: unixMs}
	p.window.AddInTerm(p.env.Now(), pendingRequest{note: note, term: p.env.Term()}, 0, done)
}

// QueuedInTerm reports whether a term-scoped request is not in a batch yet.
func (p *Proposals) QueuedInTerm() bool { return p.window.QueuedInTerm() }

// sendInTerm appends a term-scoped batch to the log, and reports whether it did. There is only one
// attempt: the batch fails if this member no longer leads in its term, or if Raft drops it.
func (p *Proposals) sendInTerm(b *proposalBatch) bool {
	leads := p.env.IsLeaderIn(b.State.term)
	if leads && !p.hooks.StillExpired(RevokedLeases(b.State.proposal.Requests)) {
		// Another request revoked the lease while its expiry was queued. The id may now belong to a
		// new lease, which has its full TTL.
		markAlreadyRevoked.Hit()
		p.window.Fail(b, errAlreadyRevoked)
		return false
	}
	if leads {
		trimmed := p.hooks.TrimCheckpoints(b.State.proposal.Requests)
		if trimmed {
			// The batch has not been sent yet, so it may still change.
			b.State.encoded = b.State.proposal.Encode(p.env.Machine().Format())
		}
		appended := p.appender.appendBatch(b.State.proposal, b.State.encoded)
		if appended {
			b.State.sent = true
			b.State.firstTerm = b.State.term
			return true
		}
	}
	markInTermDropped.Hit()
	p.window.Fail(b, ErrTermChanged)
	return false
}
