package fault

// dozes suspend members, as when a virtual machine is stopped: nothing happens there for a while, and the monotonic clock stands still, too. (Where the clock goes on, it
// is a pause.) A leader that wakes up believes that it leads, and that its leases have all their time left.
func dozes(r *Injector, f *strike) bool {
	d, s := f.duration(), f.victim("who")
	if s == nil || s.Host.Paused() {
		return false
	}
	r.Story.Highlight("%s is suspended for %v, with its clock stopped", s.Name, d)
	s.Host.Doze()
	epoch := s.Host.Epoch()
	r.After(d, func() {
		s.Resume(epoch)
		awake(r)
	})
	return true
}

// awake notes that somebody has slept. As after an election, leases may have more time left than before.
func awake(r *Injector) { r.checks.Begun = append(r.checks.Begun, r.Now()) }

func wakeAll(r *Injector) {
	resumeAll(r)
	awake(r)
}
