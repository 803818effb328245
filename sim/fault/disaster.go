package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault/effect"
	"github.com/detcd/detcd/sim/world/prng"
)

// disasterKinds are the kinds of faults that Devastate draws from.
var disasterKinds = []string{"wipe", "damage", "rot", "unreadable", "misdirect", "blackout",
	"partition", "slow WAL"}

// Devastate injects a burst of random damage into a repaired cluster, and spares no quorum. It
// returns when the last fault has begun. The caller must heal the reversible ones.
func (in *Injector) Devastate(rng *prng.Source) {
	in.ledger.Sparing = 0
	pause := func(limit time.Duration) { in.Advance(in.World.Now()+rng.Duration(0, limit), nil) }
	faults := 1 + rng.Intn(3*len(in.Present()))
	if rng.Permille(500) {
		in.wipeOthers(rng, pause)
		faults = rng.Intn(3)
	}
	drawn := slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool {
		return !slices.Contains(disasterKinds, k.name) || len(in.Replicas) < k.minMembers
	})
	for ; faults > 0 && in.Failure == nil && !in.ledger.Forked(); faults-- {
		k := &activeKind{kind: drawn[rng.Intn(len(drawn))], kindRNG: rng}
		k.new(in).inject(&injection{k, choices{injector: in, rng: rng}}) // plans name only the part
		pause(300 * ms)
	}
}

// wipeOthers wipes most members at once, as a bad rollout does. One that it omits may lag, and is
// then down for a while. Independent faults would seldom coincide like that.
func (in *Injector) wipeOthers(rng *prng.Source, pause func(limit time.Duration)) {
	voters := in.Voters()
	omitted := voters[rng.Intn(len(voters))]
	var lag effect.Handle
	switch rng.Intn(3) {
	case 0:
		lag = in.Effects.Isolate(omitted.Host)
	case 1:
		lag = in.Effects.StallLane(omitted.Host, cluster.WALLane)
	}
	pause(4 * in.Setup.ElectionTimeout())
	takeDown(omitted, rng.Permille(700), rng.Duration(0, 4*sec))
	lag.Release()
	for _, s := range in.Present() {
		if rng.Permille(900) != (s == omitted) {
			in.drawWipe(s, true)
		}
	}
}
