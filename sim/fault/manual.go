package fault

import (
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// These functions undo faults by hand, for the playground and for programs that script a cluster.
// No seed calls them, and a batch fails if one undoes damage.

// RepairDisks heals a member's full disks and I/O errors.
func RepairDisks(s *cluster.Replica) {
	for _, name := range cluster.DiskNames {
		s.Host.Disk(name).Drain()
		s.Host.Disk(name).FailSyncs(0)
		s.Host.Disk(name).FailWrites(0)
	}
	if DisksOf(s).DiskFault {
		s.Cluster.Story.Say("the disk faults of %s are healed", s.Name)
		DisksOf(s).DiskFault = false
	}
}

// RepairAllDisks is RepairDisks for all members.
func RepairAllDisks(in *Injector) {
	for _, s := range in.Replicas {
		RepairDisks(s)
	}
}

// RemoveDefects removes the matching defects from a member's disks.
func RemoveDefects(s *cluster.Replica, match func(world.Defect) bool) {
	s.MayBeDamaged = s.MayBeDamaged || check.Defective(s) // the member may have read them already
	for _, name := range cluster.DiskNames {
		s.Host.Disk(name).RepairDefects(match)
		s.Host.Disk(name).Direct()
	}
}

// AnyDefect makes RemoveDefects remove all defects.
func AnyDefect(world.Defect) bool { return true }

// RemoveValueDefects removes the defects of all members' value files.
func RemoveValueDefects(c *cluster.Cluster) {
	for _, s := range c.Replicas {
		RemoveDefects(s, func(d world.Defect) bool { return check.IsValueFile(d.File) })
	}
}

// RevertDisks undoes a wipe. The member must be down.
func RevertDisks(s *cluster.Replica) {
	s.Cluster.Story.Say("%s gets its disks back", s.Name)
	s.Reverted()
	s.Reverted = nil
	s.LacksUpTo = 0
	*DisksOf(s) = Disks{operatorRNG: DisksOf(s).operatorRNG}
}
