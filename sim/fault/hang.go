package fault

import "github.com/detcd/detcd/sim/cluster"

// hangs stop one lane of a member for seconds, while all its others go on: a log that is not written
// while snapshots come, or a value that is not read while entries do.
func hangs(r *Injector, f *strike) bool {
	s, lane, d := f.victim("who"), f.below("lane", len(cluster.Lanes)), f.duration()
	if s == nil || s.Host.Hangs() {
		return false
	}
	r.Story.Say("the %s of %s hangs for %v", cluster.Lanes[lane], s.Name, d)
	s.Host.Hang(lane)
	life := s.Process
	r.After(d, func() {
		if s.Process == life {
			s.Host.Unhang()
		}
	})
	return true
}

func endHangs(r *Injector) {
	for _, s := range r.Seats {
		s.Host.Unhang()
	}
}
