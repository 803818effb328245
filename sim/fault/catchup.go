package fault

import (
	"github.com/detcd/detcd/node/port"
)

// newBrokenCatchUps makes a follower fall behind, and then injects a second fault while it catches
// up. That takes milliseconds, so a fault at a random time would hardly ever hit it.
func newBrokenCatchUps(in *Injector) actions {
	armed := map[port.MemberID]func(){} // never iterated
	in.On.CatchingUp.Add(func(follower port.MemberID, _ bool) {
		if strike := armed[follower]; strike != nil && !in.Healed {
			delete(armed, follower)
			strike()
		}
	})
	return actions{inject: func(f *injection) bool {
		s, absence, down := f.anyMember("who"), f.duration(), f.boolean("down", 300)
		second, atLeader := f.intn("second", strikes), f.boolean("leader", 300)
		after := f.timeBetween("after", 0, 30*ms)
		d := f.timeBetween("then", 10*ms, in.Setup.FaultTime(30*sec))
		if !isHealthy(s) || len(in.Effects.On(s.Host)) > 0 {
			return false
		}
		if down {
			takeDown(s, false, absence)
		} else {
			in.isolate(s, absence)
		}
		armed[s.Peer.ID] = func() {
			in.Effects.After(after, func() { in.strike(s, atLeader, second, d, " during a catch-up") })
		}
		return true
	}}
}
