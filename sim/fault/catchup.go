package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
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
		second, atLeader := f.intn("second", 7), f.boolean("leader", 300)
		after, d := f.timeBetween("after", 0, 30*ms), f.timeBetween("then", 10*ms, in.Setup.FaultTime(30*sec))
		if !isHealthy(s) || len(in.Effects.On(s.Host)) > 0 {
			return false
		}
		if down {
			takeDown(s, false, absence)
		} else {
			in.isolate(s, absence)
		}
		armed[s.Peer.ID] = func() {
			in.Effects.After(after, func() {
				victim := s
				if atLeader {
					victim = in.Leader()
				}
				if victim != nil && victim.Process != nil && !victim.Host.Paused() {
					in.breakCatchUp(victim, second, d)
				}
			})
		}
		return true
	}}
}

func (in *Injector) breakCatchUp(s *cluster.Seat, how int, d time.Duration) {
	const during = " during a catch-up"
	switch how {
	case 1:
		in.isolate(s, d)
	case 2:
		crash(s, true, during)
	case 3:
		in.Story.Highlight("%s is paused for %v"+during, s.Name, d)
		in.Effects.Pause(s.Host).For(d)
	case 4:
		in.Story.Highlight("%s's snapshot and catch-up I/O hangs for %v"+during, s.Name, d)
		for _, lane := range []string{"SnapshotLane", "HistoryLane"} {
			in.Effects.StallLane(s.Host, slices.Index(cluster.Lanes, lane)).For(d)
		}
	case 5:
		in.Story.Highlight("%s's disk is full for %v"+during, s.Name, d)
		in.Effects.FillDisk(s.Host, "snap", 0).For(d)
	case 6:
		if !s.Stopping {
			in.Stop(s, s.StartSoon)
		}
	}
}
