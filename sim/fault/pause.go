package fault

import "time"

// pauses holds a member still for a while: it keeps all it knows, and learns late how old it is.
func pauses(r *Injector, f *strike) bool {
	d := f.duration()
	if f.yes("long", 200) {
		d = f.time("long-for", 3*time.Second, 20*time.Second)
	}
	s := f.victim("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	r.Story.Highlight("%s is paused for %v", s.Name, d)
	s.Host.Pause()
	epoch := s.Host.Epoch()
	r.After(d, func() { s.Resume(epoch) })
	return true
}

func resumeAll(r *Injector) {
	for _, s := range r.Seats {
		s.Resume(s.Host.Epoch())
	}
}
