package fault

// deposals depose the leader at even intervals, in runs where nothing else goes wrong. Each leader has the time to do what it owes; what it did not
// write down is lost with it. It crashes, or is held still until there is another leader.
func deposals(r *Injector, f *strike) bool {
	still, d := f.yes("still", 400), f.duration()
	l := r.Leader()
	for _, s := range r.Seats {
		if s.Process == nil || s.Host.Paused() {
			return false
		}
	}
	switch {
	case l == nil:
		return false
	case still:
		r.Story.Highlight("leader %s is paused for %v", l.Name, d)
		l.Host.Pause()
		epoch := l.Host.Epoch()
		r.After(d, func() { l.Resume(epoch) })
	default:
		r.Story.Highlight("leader %s is killed", l.Name)
		l.Crash(false)
		l.StartSoon()
	}
	return true
}

// deposes says whether the run is one of those.
func deposes(r *Injector) bool { return r.Setup.Faults["depose"] > 0 }
