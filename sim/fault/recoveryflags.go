package fault

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/sim/cluster"
)

// Operators put recovery flags into a unit file or a chart, and leave them there. So members start
// with them when there is nothing to recover, through restarts and membership changes. Such a flag
// must have no effect, so no check makes an exception for it.

var markUnusedForce = mark.New("a member of a larger cluster restarts with --force-new-cluster")

// newRecoveryFlags sets recovery flags from each member's first start, and changes them later.
func newRecoveryFlags(in *Injector) actions {
	rng := in.World.Stream("first recovery flags")
	repair := rng.Permille(600)
	force := rng.Permille(600) && !in.Setup.OldData // those members first start with data
	in.AllowChanges()
	configure := func(s *cluster.Replica) {
		s.Flags.RepairFromPeers = repair
		// The first start consumes the flag. On a member with data it would remove the others.
		s.Flags.ForceNewCluster = force && rng.Permille(700)
	}
	for _, s := range in.Replicas {
		configure(s)
	}
	in.On.ReplicaAdded.Add(configure)
	in.On.Started.Add(func(p *cluster.Process) {
		s := p.Replica
		markUnusedForce.HitIf(s.Flags.ForceNewCluster && s.Began && len(in.Voters()) > 1)
	})
	return persistent(in, injectFlagChange)
}

// injectFlagChange restarts a healthy member with one flag changed.
func injectFlagChange(in *Injector, f *injection) bool {
	s := f.runningMember("who")
	flag := f.weighted("flag", 4, 3, 1)
	if s == nil || !isHealthy(s) || DisksOf(s).mistake != nil {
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
	in.Story.Highlight("%s is restarted with other flags: existing=%v repair=%v force=%v", s.Name,
		flags.JoinExisting, flags.RepairFromPeers, flags.ForceNewCluster)
	s.Restart(false)
	return true
}

// RearmForce makes --force-new-cluster effective again for a stopped member that has consumed it.
// That takes one start without the flag.
func RearmForce(s *cluster.Replica) {
	if s.Flags.ForceNewCluster {
		s.Flags.ForceNewCluster = false
		s.Start(false)
		s.Crash(false)
		s.StartPlanned = true
	}
}
