package fault

import (
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// restarts stops a member in good order and starts it again, as an upgrade does.
func restarts(r *Injector, f *strike) bool {
	s := f.victim("who")
	if s == nil || s.Stopping || s.Host.Paused() {
		return false
	}
	r.Stop(s, s.StartSoon)
	return true
}

// Stop has a member end in good order, and calls then when it has.
func (r *Injector) Stop(s *cluster.Seat, then func()) {
	r.Story.Highlight("%s shuts down gracefully", s.Name)
	s.Stopping = true
	r.Counts.Stops++
	res := s.Process
	s.Host.Do(0, world.Fault, func() {
		res.Member.Stop(func() {
			r.After(0, func() {
				if s.Process != res {
					return
				}
				r.Story.Say("%s has stopped", s.Name)
				r.clients.CloseDoor(res, then)
			})
		})
	})
}
