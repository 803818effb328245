package sim

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/world"
)

// remembersWithin is how soon after the last request a member must have forgotten all that is over. A
// snapshot may be on its way until then, and a comparison of the members.
const remembersWithin = 30 * time.Second

// remains holds members, when all is calm, to remembering no more than ones that began just now: however
// much they were asked, and for however long. With a member's next question about a lease its leader
// learns which answers have come. So the members go on asking, and one answer for each of them is left.
func (r *Run) remains() {
	asks := make(map[*resident]bool) // looked up, never ranged
	forgot := make(map[*seat]bool)   // likewise
	for end := r.world.Now() + remembersWithin; r.failure == nil; r.advance(r.world.Now()+100*time.Millisecond, nil) {
		members, left := r.present(), 0
		for _, s := range members {
			if s.now == nil || forgot[s] {
				continue
			}
			now, held := s.now.member.Status(), s.now.carrier.holds()
			if forgot[s] = held == "" && now.PinnedViews == 0 && now.LeaseAnswers <= len(members); forgot[s] {
				continue
			}
			if left++; r.world.Now() > end && held != "" {
				r.fail(&Failure{Promise: "when all is calm, nothing is held for a client that has gone", Story: s.name + " has " + held})
				return
			}
			if r.world.Now() > end {
				r.fail(&Failure{Promise: "nobody remembers what is over", Story: fmt.Sprintf("%s holds %d views, the oldest of entry %d (it has applied entry %d), and %d answers to questions about leases",
					s.name, now.PinnedViews, now.OldestView, now.Applied, now.LeaseAnswers)})
				return
			}
		}
		if left == 0 {
			return
		}
		for _, s := range members {
			if res := s.now; res != nil && !asks[res] {
				asks[res] = true
				s.host.Do(0, world.Request, func() { res.member.TimeToLive(1, func(node.LeaseTTL, error) { asks[res] = false }) })
			}
		}
	}
}
