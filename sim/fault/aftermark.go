package fault

import (
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// newAmbushes hits a member just after it has reached a coverage mark that the run has hardly
// reached before. The work that begins there then fails halfway: a promotion, an upload, a repair.
func newAmbushes(in *Injector) actions {
	var rng *prng.Source
	hits := map[*mark.Mark]int{} // never iterated
	mark.Listen(func(m *mark.Mark) {
		hits[m]++
		host := in.World.Acting()
		if rng == nil || in.Healed || hits[m] > 3 || host == nil ||
			host.Index() >= len(in.Replicas) ||
			!rng.Permille(150/hits[m]) {
			return
		}
		s := in.Replicas[host.Index()]
		after := rng.Duration(0, in.Setup.Fair.MaxDelay) * time.Duration(rng.Intn(3))
		atLeader, how := rng.Permille(200), max(1, rng.Intn(strikes+2)-2)
		d := rng.Duration(in.Setup.ElectionTimeout()/10, in.Setup.ElectionTimeout()) << rng.Intn(4)
		rng = nil
		in.Story.Say("a fault follows at %s, as %s", s.Name, m.Name)
		in.Effects.After(after, func() { in.strike(s, atLeader, how, d, " at a rare moment") })
	})
	return actions{inject: func(f *injection) bool {
		rng = f.forkRNG("ambush")
		return true
	}}
}

// strikes is the number of ways in which strike hits a member. The first does nothing.
const strikes = 7

// strike hits a member, or the leader instead, with a fault that lasts for d.
func (in *Injector) strike(
	s *cluster.Replica, atLeader bool, how int, d time.Duration, when string,
) {
	if atLeader {
		s = in.Leader()
	}
	if s == nil || s.Process == nil || s.Host.Paused() {
		return
	}
	switch how {
	case 1:
		in.isolate(s, d)
	case 2:
		crash(s, true, when)
	case 3:
		in.Story.Highlight("%s is paused for %v"+when, s.Name, d)
		in.Effects.Pause(s.Host).For(d)
	case 4:
		in.Story.Highlight("%s's snapshot and catch-up I/O hangs for %v"+when, s.Name, d)
		for _, lane := range []string{"SnapshotLane", "HistoryLane"} {
			in.Effects.StallLane(s.Host, slices.Index(cluster.Lanes, lane)).For(d)
		}
	case 5:
		in.Story.Highlight("%s's disk is full for %v"+when, s.Name, d)
		in.Effects.FillDisk(s.Host, "snap", 0).For(d)
	case 6:
		if !s.Stopping {
			in.Stop(s, s.StartSoon)
		}
	}
}
