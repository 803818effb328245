package scenario

import (
	"time"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/fault"
)

// Replaced has a voter of a calm cluster lose its disks. It is refused, and --repair-from-peers
// must then bring a new voter to its place.
func Replaced(r *Run) {
	chance, voters := r.World.Stream("replaced"), r.Voters()
	s := voters[chance.Intn(len(voters))]
	if r.Failure != nil || !r.MembersChange() || !chance.Permille(200) || s.Process == nil ||
		s.Process.Published == 0 {
		return
	}
	fault.MendValues(r.Cluster)
	if s.Flags.RepairFromPeers = false; !r.Faults.Wipe(s, false) {
		return
	}
	r.Advance(r.World.Now()+client.AgreeWithin, func() bool {
		return s.Process != nil && s.Process.Failed
	})
	s.Crash(false)
	for until := r.World.Now() + client.ServeWithin; r.Failure == nil &&
		(!s.Gone || len(r.Voters()) < len(voters)); {
		if r.World.Now() > until {
			r.Failf("each way out that a message names helps",
				"no voter has taken the place of %s by --repair-from-peers: %s", s.Name, r.Clients.Positions())
		}
		if !s.Gone {
			s.Crash(false)
			s.Repair(nil)
		}
		r.Advance(r.World.Now()+12*time.Second, func() bool {
			return s.Gone && len(r.Voters()) >= len(voters)
		})
	}
	Recover(r, "after a member was replaced")
}
