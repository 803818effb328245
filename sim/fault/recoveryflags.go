package fault

import (
	"time"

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
	return stateless(changesFlags, nil)(r)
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
	s.Crash(false)
	s.StartSoon()
	return true
}

// adjustFlagsToWipe corrects the flags that begin to matter once a seat's data is lost.
func adjustFlagsToWipe(r *Injector, s *cluster.Seat) {
	if r.ByHand {
		return
	}
	if !r.MembersChange() {
		s.Flags.RepairFromPeers = false // the run could not follow the replacement
	}
	// An added member would take itself for one of another cluster. Initial members could bootstrap
	// a second history, which only this flag prevents (node/members.md).
	if !s.Flags.JoinExisting && (s.Joins != nil || r.hasDiskIDs() && couldFoundAnew(r, s)) {
		r.Story.Say("%s will start with --initial-cluster-state=existing", s.Name)
		s.Flags.JoinExisting = true
	}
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
