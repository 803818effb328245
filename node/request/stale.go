package request

import (
	"bytes"
	"fmt"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A member that starts on an old copy of its data directory reuses the incarnation and the sequence
// numbers of the run that followed the copy. The batches of that run may still be in the logs of
// the other members. They must not be mistaken for batches of this run: a client would get the
// result of a different request.
//
// A leader that has stayed up exposes such a member with its heartbeats (see peer.Inbox). If all
// members have restarted, the member must detect the old copy itself.

var markOldCopy = mark.Rare(
	"a request that a member has not made shows that its data is an old copy")

// FromOtherRun reports whether a proposal, from an entry of the given term, names this or a later
// incarnation of this member although this run has not proposed it. Two runs may propose the same
// bytes with the same sequence number. The term then distinguishes them, because all members have
// restarted since the earlier run.
func (p *Proposals) FromOtherRun(e *logentry.Proposal, term uint64, encoded []byte) bool {
	if e.Proposer != uint64(p.env.ID()) || e.Incarnation < p.env.Incarnation() {
		return false
	}
	if e.Incarnation > p.env.Incarnation() || e.Sequence > p.window.LastNumber() {
		return true
	}
	b := p.window.FindAny(e.Sequence)
	if b == nil {
		return false
	}
	return !b.State.sent || term < b.State.firstTerm || !bytes.Equal(b.State.encoded, encoded)
}

// StateHasOtherRun reports whether the state machine has applied a batch of this or a later
// incarnation that this run has not proposed.
func (p *Proposals) StateHasOtherRun() bool {
	id := uint64(p.env.ID())
	return p.env.Machine().SeenBeyond(id, p.env.Incarnation(), p.window.LastNumber())
}

// HaltAsStale halts the member because its data directory is an old copy. seen describes the
// request that proves it, and becomes part of the error.
func (p *Proposals) HaltAsStale(evidence string) {
	markOldCopy.Hit()
	p.env.Halt(fmt.Errorf("%w: %s that it has not made in this run (incarnation %d, up to number "+
		"%d): its data directory is an old copy. %s",
		core.ErrStaleData, evidence, p.env.Incarnation(), p.window.LastNumber(),
		core.StaleDataAdvice))
}
