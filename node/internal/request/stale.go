package request

import (
	"bytes"
	"fmt"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/statemachine"
)

// A member whose data was put back from an old copy lives a part of its life twice: its incarnation, and the numbers of its requests, are those of
// the run that came after the copy. What that run has proposed may be in the log of the others still. It must not be taken for what this run has
// proposed: a client would be told that its request was applied, where it was another one. A leader that was there all the time finds such a
// member out (see contradicts). Where all have started again, the member itself does.

// FromOtherRun says of an envelope in an entry of that term that it names this run of this member, or a later one, but is not what this run has proposed. Two
// runs may ask for the same with the same number: then the term tells them apart, as all have started again since the former.
func (p *Proposals) FromOtherRun(b *statemachine.Envelope, term uint64, encoded []byte) bool {
	if b.Proposer != uint64(p.env.ID()) || b.Incarnation < p.env.Incarnation() {
		return false
	}
	if b.Incarnation > p.env.Incarnation() || b.Sequence > p.window.LastNumber() {
		return true
	}
	f := p.window.FindAny(b.Sequence)
	return f != nil && (!f.State.left || term < f.State.since || !bytes.Equal(f.State.encoded, encoded))
}

// StateHasOtherRun says whether the state has batches of this run, or of a later one, that this run has not proposed.
func (p *Proposals) StateHasOtherRun() bool {
	return p.env.Machine().SeenBeyond(uint64(p.env.ID()), p.env.Incarnation(), p.window.LastNumber())
}

var markOldCopy = mark.Rare("a member finds out that its data is an old copy, by a request that it has not made")

// HaltAsStale ends the member, whose data is not its newest.
func (p *Proposals) HaltAsStale(seen string) {
	markOldCopy.Hit()
	p.env.Halt(fmt.Errorf("%w: %s that it has not made in this run (incarnation %d, up to number %d): its data directory is an old copy. %s", core.ErrStaleData, seen,
		p.env.Incarnation(), p.window.LastNumber(), core.StaleDataAdvice))
}
