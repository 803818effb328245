package scenario

import (
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// remembersWithin is how soon after the last request a member must have forgotten all that is over. A
// snapshot may be on its way until then, and a comparison of the members.
const remembersWithin = 30 * time.Second

// Remains holds members, when all is calm, to remembering no more than ones that began just now: however
// much they were asked, and for however long. With a member's next question about a lease its leader
// learns which answers have come. So the members go on asking, and one answer for each of them is left.
func Remains(r *Run) {
	asks := make(map[*cluster.Process]bool) // looked up, never ranged
	forgot := make(map[*cluster.Seat]bool)  // likewise
	for end := r.World.Now() + remembersWithin; r.Failure == nil; r.Advance(r.World.Now()+100*time.Millisecond, nil) {
		members, left := r.Present(), 0
		for _, s := range members {
			if s.Process == nil || forgot[s] {
				continue
			}
			now, held := s.Process.Member.Status(), client.Holds(s.Process)
			if forgot[s] = held == "" && now.PinnedViews == 0 && now.LeaseAnswers <= len(members); forgot[s] {
				continue
			}
			if left++; r.World.Now() > end && held != "" {
				r.Fail(&cluster.Failure{Promise: "when all is calm, nothing is held for a client that has gone", Story: s.Name + " has " + held})
				return
			}
			if r.World.Now() > end {
				r.Failf("nobody remembers what is over", "%s holds %d views, the oldest of entry %d (it has applied entry %d), and %d answers to questions about leases",
					s.Name, now.PinnedViews, now.OldestView, now.Applied, now.LeaseAnswers)
				return
			}
		}
		if left == 0 {
			return
		}
		for _, s := range members {
			if res := s.Process; res != nil && !asks[res] {
				asks[res] = true
				s.Host.Do(0, world.Request, func() { res.Member.TimeToLive(1, func(node.LeaseTTL, error) { asks[res] = false }) })
			}
		}
	}
}
