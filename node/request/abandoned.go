package request

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
)

// A request is abandoned when its caller has disconnected or its deadline has passed. The caller
// does not know the outcome, and may write the same key again through another member. An abandoned
// request is therefore never sent again: it could overwrite the newer write seconds later. etcd
// drops such a request, too. The same holds for a request that has timed out here. It has left its
// batch, but not the batch's encoding.
//
// A batch has many callers. Until the batch is sent, abandoned requests are simply removed from it.
// Afterwards it must keep its content and its sequence number for as long as a copy can be applied.
// Otherwise a request could be applied twice, or get the response to another request. So the batch
// is parked: it is not sent again, but its callers get their responses if it is applied.
//
// Each copy is addressed to the leader of one term. Once an entry of a later term is applied, no
// copy can be applied any more, and the remaining requests move to a new batch.

var (
	markAbandoned   = mark.New("an abandoned request is dropped, as no copy of it can be applied")
	markParked      = mark.New("a batch is not resent because one of its requests is abandoned")
	markResubmitted = mark.Rare(
		"the requests of a parked batch that are not abandoned move to a new batch")
)

// abandoned reports whether the caller has stopped waiting.
func (p *pendingRequest) abandoned() bool {
	return p.cancellation != nil && p.cancellation.Ended() != nil
}

// dropAbandoned removes the abandoned requests from a batch that is about to be sent, or parks the
// batch if it was sent before. It reports whether there is anything to send.
func (p *Proposals) dropAbandoned(b *proposalBatch) bool {
	abandoned := func(r pendingProposal) bool { return r.Payload.abandoned() }
	switch {
	case !b.Shrunk() && !slices.ContainsFunc(b.Requests(), abandoned):
		return true
	case b.State.sent:
		markParked.Hit()
		p.window.Park(b)
		return false
	}
	markAbandoned.Hit()
	b.State = batchState{}
	p.window.FailSome(b, abandoned, core.ErrNotProposed)
	return !b.Done()
}

// resubmitParked resubmits the parked batches of which no copy can be applied any more.
func (p *Proposals) resubmitParked() {
	_, appliedTerm := p.env.Machine().Applied()
	wanted := func(r pendingProposal) bool { return !r.Payload.abandoned() }
	for b := range p.window.Parked {
		if b.State.lastTerm >= appliedTerm ||
			p.env.Machine().Seen(uint64(p.env.ID()), p.env.Incarnation(), b.Number()) {
			continue
		}
		if p.window.HasCapacity(b.Class()) {
			markResubmitted.HitIf(slices.ContainsFunc(b.Requests(), wanted))
			p.window.Resubmit(p.env.Now(), b)
		}
	}
}
