package fault

import (
	"time"

	"github.com/detcd/detcd/sim/world"
)

// falseAlarms have members believe that their leader's process has ended, though it lives: as where a firewall refuses for a moment.
func falseAlarms(r *Injector, f *strike) bool {
	all, l, struck := f.yes("all", 300), r.Leader(), false
	for _, s := range r.Seats {
		hit, after := f.yes(nameIf(!all, "hits."+s.Name), 500), f.time("after."+s.Name, 0, 20*time.Millisecond)
		if l == nil || s == l || s.Process == nil || !all && !hit {
			continue
		}
		r.Story.Highlight("%s wrongly suspects that the leader has exited", s.Name)
		res := s.Process
		s.Host.Do(after, world.Fault, func() { res.Gone(l.Peer.ID) })
		struck = true
	}
	return struck
}
