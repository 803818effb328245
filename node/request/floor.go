package request

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// A member replays data of every format version, but proposes nothing while its state is below
// format.Floor. So no other code has to serve in an older format. Proposals wait in their queues,
// and a leader proposes only the raise to that version.
//
// Unlike other format upgrades (peer.Formats), this one ignores absent members and a held format.
// Both protect only a build that cannot read the floor, and the handshake refuses such a build.

var (
	markFloorRaised = mark.New("a leader raises a stored format version to the floor")
	markFloorWaits  = mark.New("a proposal waits until the format version has reached the floor")
)

// floorState is the state of a member whose format version is below the floor.
type floorState struct {
	raising bool // the raise is in flight
	// heldTicks counts the ticks in which another member leads, and has not raised the version.
	heldTicks int
}

func (p *Proposals) belowFloor() bool {
	return p.env.Machine().Format() < p.env.Config().FloorFormat()
}

// raiseToFloor makes a leader propose the raise, unless that is in flight. A later turn retries.
func (p *Proposals) raiseToFloor() {
	markFloorWaits.HitIf(p.window.Queued())
	if p.floor.raising || !p.env.IsLeaderIn(p.env.Term()) || !p.env.AppliedOwnTerm() ||
		p.env.Stopping() || p.env.Err() != nil {
		return
	}
	markFloorRaised.Hit()
	p.floor.raising = true
	raise := pendingRequest{upgrade: p.env.Config().FloorFormat(), term: p.env.Term()}
	p.window.StartInTerm(p.env.Now(), raise, func(core.Applied, error) { p.floor.raising = false })
}

// warnIfBelowFloor explains a wait that only the operator can end: detcd 0.3.0 and 0.4.0 lead a
// cluster without raising its format version, if that is held or a member is absent.
func (p *Proposals) warnIfBelowFloor() {
	if !p.belowFloor() || p.env.Leader() == 0 || p.env.IsLeader() || !p.env.AppliedOwnTerm() {
		p.floor.heldTicks = 0
		return
	}
	p.floor.heldTicks++
	if n := p.floor.heldTicks; n >= 2*p.env.Config().ElectionTicks && core.IsPowerOfTwo(n) {
		p.env.Log(port.Warn, "this member cannot serve, as the leader keeps a data format that is "+
			"too old. Run `detcdctl upgrade finish` at the leader, or upgrade the other members "+
			"(see docs/upgrading.md#data-formats)", "leader", p.env.Leader(),
			"format", int(p.env.Machine().Format()), "needed", int(p.env.Config().FloorFormat()))
	}
}
