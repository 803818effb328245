package fault

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/sim/cluster"
)

// Operators put recovery flags into a unit file or a chart, and leave them there. So members start
// with them when there is nothing to recover, through restarts and membership changes. Such a flag
// must have no effect, so no check makes an exception for it.

var markUnusedForce = mark.New("a member of a larger cluster restarts with --force-new-cluster")

// newRecoveryFlags gives flags to members from their first start on, and changes them later.
func newRecoveryFlags(r *Injector) actions {
	chance := r.World.Stream("first recovery flags")
	repair := chance.Permille(600)
	force := chance.Permille(600)
	r.AllowChanges()
	configure := func(s *cluster.Seat) {
		s.Flags.RepairFromPeers = repair
		// The first start uses the flag up. On a member with data it would remove the others.
		s.Flags.ForceNewCluster = force && chance.Permille(700)
	}
	for _, s := range r.Seats {
		configure(s)
	}
	r.On.Seated.Add(configure)
	r.On.Started.Add(func(p *cluster.Process) {
		s := p.Seat
		markUnusedForce.HitIf(s.Flags.ForceNewCluster && s.Began && len(r.Voters()) > 1)
	})
	return standing(r, changesFlags)
}

// changesFlags restarts a healthy member with one flag changed.
func changesFlags(r *Injector, f *strike) bool {
	s := f.victim("who")
	flag := f.oneOf("flag", 4, 3, 1)
	if s == nil || !sound(s) || DisksOf(s).mess != nil {
		return false
	}
	flags := &s.Flags
	switch flag {
	case 0:
		flags.JoinExisting = !flags.JoinExisting
	case 1:
		flags.RepairFromPeers = !flags.RepairFromPeers
	case 2:
		flags.ForceNewCluster = false
	}
	r.Story.Highlight("%s is restarted with other flags: existing=%v repair=%v force=%v", s.Name,
		flags.JoinExisting, flags.RepairFromPeers, flags.ForceNewCluster)
	s.Restart(false)
	return true
}

// RearmForce makes --force-new-cluster effective for a stopped member that has used it up: that
// takes one start without the flag.
func RearmForce(s *cluster.Seat) {
	if s.Flags.ForceNewCluster {
		s.Flags.ForceNewCluster = false
		s.Start(false)
		s.Crash(false)
		s.StartPlanned = true
	}
}
