package fault

import (
	"time"

	"github.com/detcd/detcd/sim/cluster"
)

// repairs has a member that was refused start with --repair-from-peers, at times, where the members
// may change. damage is why; nil: its data is gone. It says whether it does. Where nobody replaces
// the member for a while, its operator gives up. It may have been removed all the same.
func repairs(s *cluster.Seat, damage error) bool {
	c, chance := s.Cluster, DisksOf(s).operator
	if len(c.Members) < 2 || c.ByHand || c.Healed || s.Removed || !chance.Permille(600) {
		return false
	}
	c.Story.Say("%s is to start with --repair-from-peers", s.Name)
	s.StartPlanned = true
	era := DisksOf(s).era
	c.After(chance.Duration(0, time.Second), func() {
		if DisksOf(s).era != era {
			damage = nil // it was on other disks
		}
		s.Repair(damage)
	})
	return true
}
