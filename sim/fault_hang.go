package sim

// hangs stop one lane of a member for seconds, while all its others go on: a log that is not written
// while snapshots come, or a value that is not read while entries do.
func (r *Run) hangs(f *strike) bool {
	s, lane, d := f.victim("who"), f.below("lane", len(lanes)), f.duration()
	if s == nil || s.host.Hangs() {
		return false
	}
	r.story.say("the %s of %s hangs for %v", lanes[lane], s.name, d)
	s.host.Hang(lane)
	life := s.now
	r.faultAfter(d, func() {
		if s.now == life {
			s.host.Unhang()
		}
	})
	return true
}

func (r *Run) endHangs() {
	for _, s := range r.seats {
		s.host.Unhang()
	}
}
