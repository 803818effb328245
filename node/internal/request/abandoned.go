package request

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
)

// A request is abandoned when its caller has gone, or its deadline has passed. Its outcome is unknown
// to the caller, who may go on to write the same key elsewhere. So it is never sent again: it would
// come back seconds later, over the newer write. etcd drops such a request, too.
//
// A batch has many callers. While no copy of it has left, abandoned requests are just taken out.
// After that it must stay as it is, under its number, for as long as a copy could be applied: else a
// request would be applied twice, or be given another one's answer. So it is held: not sent, and
// answered if it is applied. Each copy is for the leader of one term. Once an entry of a later term
// is applied none can be any more, and the requests that are still wanted go on in a new batch.

func (p *proposal) abandoned() bool { return p.patience != nil && p.patience.Ended() != nil }

var (
	markAbandoned = mark.New("a request is dropped, as its caller has gone and no copy of it can be applied")
	markHeld      = mark.New("a batch is not sent again, as one of its callers has gone")
	markRepacked  = mark.Rare("the requests of a held batch that are still wanted go on in a new one")
)

// weed deals with the abandoned requests of a flight that is about to be sent. It says whether there
// is anything to send.
func (p *Proposals) weed(f *batchFlight) bool {
	abandoned := func(r proposed) bool { return r.Payload.abandoned() }
	switch {
	case !slices.ContainsFunc(f.Requests(), abandoned):
		return true
	case f.State.left:
		markHeld.Hit()
		p.window.Park(f)
		return false
	}
	markAbandoned.Hit()
	f.State = parcel{}
	p.window.FailSome(f, abandoned, core.ErrNotProposed)
	return !f.Done()
}

// repack lets the held batches go on of which no copy can be applied any more.
func (p *Proposals) repack() {
	_, applied := p.env.Machine().Applied()
	for f := range p.window.Parked {
		if f.State.until >= applied || p.env.Machine().Seen(uint64(p.env.ID()), p.env.Incarnation(), f.Number()) {
			continue
		}
		if p.window.HasCapacity(f.Class()) {
			markRepacked.HitIf(slices.ContainsFunc(f.Requests(), func(r proposed) bool { return !r.Payload.abandoned() }))
			p.window.Resubmit(p.env.Now(), f)
		}
	}
}
