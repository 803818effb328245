package fault

import "time"

// PickLate has a minority of the members start for the first time when the others have begun, in some runs: soon after, or much later.
func PickLate(r *Injector) {
	chance := r.World.Stream("late starts")
	n := chance.Intn((len(r.Seats)+1)/2 + 1)
	if !chance.Permille(200) || !r.Setup.LateStarts {
		return
	}
	n = min(n, (len(r.Seats)-1)/2)
	first := chance.Intn(len(r.Seats))
	for i := range n {
		wait := chance.Duration(0, 3*time.Second)
		if chance.Permille(500) {
			wait = chance.Duration(3*time.Second, 60*time.Second)
		}
		s := r.Seats[(first+i)%len(r.Seats)]
		DisksOf(s).late = wait
		r.Counts.Late++
		r.Story.Highlight("%s will start %v late", s.Name, wait)
	}
}

// StartFounders has each founder start within a second, or as late as was drawn.
func StartFounders(r *Injector) {
	for _, s := range r.Seats {
		r.After(s.Stagger(time.Second)+DisksOf(s).late, func() {
			if s.Starts == 0 {
				s.Start(false)
			}
		})
	}
}
