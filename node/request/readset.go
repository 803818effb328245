package request

import (
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

var markReadSetMissing = mark.Staged(
	"the format version is upgraded while a request without a read set is queued")

// optimisticRequest is a request whose effect depends on large values. This member reads the
// values, and proposes the request together with its read set (see statemachine.ReadSetBuilder). If
// a value changes before the entry is applied, the request conflicts and is retried with a new read
// set. The caller does not see the retries.
type optimisticRequest struct {
	proposals *Proposals
	priority  core.Priority
	request   *pb.InternalRaftRequest // the original; each attempt proposes a copy
	start     port.Instant
	done      func(core.Applied, error)
	conflicts int // the number of attempts that ended in a conflict
}

// attempt builds the read set: in the event loop if that is cheap, and otherwise in a lane.
func (r *optimisticRequest) attempt() {
	p := r.proposals
	if _, slow := p.env.Machine().NeedsReadSet(r.request); slow || p.env.Machine().Unpublished() {
		p.valueReads.buildReadSet(r.priority, r.request, r.conflicts, r.propose)
		return
	}
	finder := p.env.Machine().Published().NewReadSetBuilder(r.request, r.conflicts)
	for finder.Step(math.MaxInt) {
	}
	r.propose(finder.Request())
}

// propose queues the copy of the request that carries the read set.
func (r *optimisticRequest) propose(request *pb.InternalRaftRequest, err error) {
	if err != nil {
		r.proposals.env.AfterTurn(func() { r.done(core.Applied{}, err) })
		return
	}
	r.proposals.enqueue(r.priority, request, r.handleResult)
}

// handleResult responds to the caller, or retries after a conflict until the request times out.
func (r *optimisticRequest) handleResult(a core.Applied, err error) {
	p := r.proposals
	switch {
	case err != statemachine.ErrDeferred:
		r.done(a, err)
	case p.env.Now().Sub(r.start) >= p.env.Config().RequestTimeout:
		r.done(core.Applied{}, core.ErrNotProposed)
	default:
		r.conflicts++
		r.attempt()
	}
}

// retryMissingReadSets takes requests out of a batch if they lack a read set, because the format
// version was upgraded while they were queued. They fail with a conflict, and so are retried with
// one.
func (p *Proposals) retryMissingReadSets(b *proposalBatch) {
	lacksReadSet := func(r pendingProposal) bool {
		return p.env.Machine().LacksReadSet(r.Payload.request)
	}
	if p.env.Machine().Format() >= format.ReadSets &&
		slices.ContainsFunc(b.Requests(), lacksReadSet) {
		markReadSetMissing.Hit()
		p.window.FailSome(b, lacksReadSet, statemachine.ErrDeferred)
	}
}
