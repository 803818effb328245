package request

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// ErrTermChanged is the answer to a bound proposal that has not left, or may not have, when the term ended.
var ErrTermChanged = errors.New("node: the term changed while the proposal was pending")

// errOutrun is the answer to the end of a lease that somebody else has ended first.
var errOutrun = errors.New("node: an earlier Raft log entry already revokes this lease")

// ProposeInTerm proposes a request that only the leader of the present term may make: what it says is true by that leader's clock, as
// long as it leads. It goes into the log in this very term, or never: it is not forwarded, and not sent again after a change. done is
// called as Propose's; an error means that the request was not seen to be applied, though an entry that is in the log may yet be.
// Bound requests go before others, in batches of their own.
func (p *Proposals) ProposeInTerm(request *pb.InternalRaftRequest, done func(core.Applied, error)) {
	statemachine.Itself.Sign(request)
	p.env.RequestTurn()
	bound := newProposal(core.Rank{}, request)
	bound.term = p.env.Term()
	p.window.AddInTerm(p.env.Now(), bound, proto.Size(request), done)
}

// ProposePairInTerm is ProposeInTerm for two requests that must be in one entry. They are signed
// already. done is told what came of the first.
func (p *Proposals) ProposePairInTerm(first, second *pb.InternalRaftRequest, done func(core.Applied, error)) {
	p.env.RequestTurn()
	a, b := newProposal(core.Rank{}, first), newProposal(core.Rank{}, second)
	a.term, b.term, b.tied = p.env.Term(), p.env.Term(), true
	p.window.AddInTerm(p.env.Now(), a, proto.Size(first), done)
	p.window.AddInTerm(p.env.Now(), b, proto.Size(second), func(core.Applied, error) {})
}

// ProposeFormat is ProposeInTerm for a raise of the cluster's format version.
func (p *Proposals) ProposeFormat(to format.Version, done func(core.Applied, error)) {
	p.env.RequestTurn()
	p.window.AddInTerm(p.env.Now(), proposal{raise: to, term: p.env.Term()}, 0, done)
}

// ProposeBackupNote is ProposeInTerm for a note of shipping, and the time that goes with it.
func (p *Proposals) ProposeBackupNote(n *statemachine.ShipNote, unixMs int64, done func(core.Applied, error)) {
	p.env.RequestTurn()
	note := &statemachine.Envelope{Note: n, UnixMs: unixMs}
	p.window.AddInTerm(p.env.Now(), proposal{note: note, term: p.env.Term()}, 0, done)
}

// QueuedInTerm says whether bound requests are in no batch yet.
func (p *Proposals) QueuedInTerm() bool { return p.window.QueuedInTerm() }

var markBoundDropped = mark.Rare("a proposal that only this term's leader may make finds the term over, or raft does not take it")

var markEndOutrun = mark.Staged("a leader finds a lease's time over, and somebody else ends the lease while that waits to be proposed")

// sendBound proposes a bound batch once, if its term is still this leader's, and gives it up otherwise.
func (p *Proposals) sendBound(f *batchFlight) bool {
	leads := p.env.IsLeaderIn(f.State.term)
	if leads && !p.hooks.StillExpired(RevokedLeases(f.State.envelope.Requests)) {
		// It has waited for room, and meanwhile somebody else has ended its lease. By now the id may be that of another lease, which has all its time left.
		markEndOutrun.Hit()
		p.window.Fail(f, errOutrun)
		return false
	}
	if leads && p.hooks.TrimCheckpoints(f.State.envelope.Requests) {
		f.State.encoded = f.State.envelope.Encode(p.env.Machine().Format()) // it has not left yet
	}
	if leads && p.relays.add(f.State.envelope, f.State.encoded) {
		f.State.left, f.State.since = true, f.State.term
		return true
	}
	markBoundDropped.Hit()
	p.window.Fail(f, ErrTermChanged)
	return false
}
