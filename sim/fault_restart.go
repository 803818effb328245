package sim

// restarts stops a member in good order and starts it again, as an upgrade does.
func (r *Run) restarts(f *strike) bool {
	s := f.victim("who")
	if s == nil || s.stopping || s.host.Paused() {
		return false
	}
	r.story.say("%s is asked to stop", s.name)
	s.stopping = true
	r.counts.Stops++
	res := s.now
	s.host.Do(0, faultKind, func() {
		res.member.Stop(func() {
			r.faultAfter(0, func() {
				if s.now != res {
					return
				}
				r.story.say("%s has stopped", s.name)
				res.carrier.close()
				s.now, s.stopping = nil, false
				s.host.Leave()
				r.posts.leave(res, s.bootSoon)
			})
		})
	})
	return true
}
