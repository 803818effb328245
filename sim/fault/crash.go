package fault

import "time"

// crashes kills a member: the process alone, or the machine with what its disks had not synced.
func crashes(r *Injector, f *strike) bool {
	power, where, far := f.yes("power", 700), f.oneOf("where", 2, 3, 5, 1), f.below("far", 30)
	near, named := f.oneOf("near", 4, 4, 2, 1), f.oneOf("named", 1, 4, 4, 2)
	s := f.victim("who")
	if s == nil {
		return false
	}
	crash := func() {
		r.Story.Highlight("%s %s", s.Name, dies(power))
		s.Crash(power)
		s.StartSoon()
	}
	// Most crashes come in the middle of disk work: it is rare that work is going on, and that is
	// when there is something to lose.
	switch where {
	case 0:
		crash()
	case 1:
		s.Host.ArmFuse(named, true, crash)
	case 2:
		s.Host.ArmFuse(near, false, crash)
	case 3:
		s.Host.ArmFuse(far, false, crash)
	}
	return true
}

// disarm has nobody die in the middle of disk work any more.
func disarm(r *Injector) {
	for _, s := range r.Seats {
		s.Host.Disarm()
	}
}

// blackouts crash all members, or some of them, within a moment.
func blackouts(r *Injector, f *strike) bool {
	all := f.yes("all", 600)
	for _, s := range r.Seats {
		hit, power, after := f.yes(nameIf(!all, "hits."+s.Name), 700), f.yes("power."+s.Name, 900), f.time("after."+s.Name, 0, 20*time.Millisecond)
		if !all && !hit {
			continue
		}
		r.After(after, func() {
			if s.Host.Up() {
				r.Story.Highlight("correlated failure: %s %s", s.Name, dies(power))
				s.Crash(power)
				s.StartSoon()
			}
		})
	}
	return true
}

// dies is the verb for a crash. Only a power loss affects unsynced writes.
func dies(power bool) string {
	if power {
		return "loses power"
	}
	return "is killed"
}
