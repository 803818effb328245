package fault

import (
	"errors"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
)

// excused says whether the member may fail with this error: its disk must have refused it something in this life. Corruption, and a log that is
// missing or another's, are never excused here: whoever damages a disk notes it as harm.
func excused(s *cluster.Seat, err error) bool {
	return s.Refusals() > s.RefusalsAtStart && !errors.Is(err, wal.ErrCorrupt) && !errors.Is(err, node.ErrLogMissing) && !errors.Is(err, wal.ErrIdentity)
}

// slowDisks makes a member's disks slow for a while.
func slowDisks(r *Injector, f *strike) bool {
	s := f.anybody("who")
	percent, d := int(f.between("percent", 500, 30_000)), f.duration()
	r.Story.Highlight("%s's disk is %dx slower for %v", s.Name, percent/100, d)
	s.Host.SetSlowness(percent)
	r.After(d, func() { s.Host.SetSlowness(100) })
	return true
}

func speedDisksUp(r *Injector) {
	for _, s := range r.Seats {
		s.Host.SetSlowness(100)
	}
}

// badDisks fills a disk up, or has its writes or syncs fail: the member must stop, and come back
// unharmed once there is room.
func badDisks(r *Injector, f *strike) bool {
	s := f.anybody("who")
	disk := s.Host.Disk(cluster.DiskNames[f.below("disk", len(cluster.DiskNames))])
	kind, spare, d := f.oneOf("kind", 2, 1, 1), f.between("spare", 0, 4<<10), f.duration()
	if DisksOf(s).DiskFault {
		return false
	}
	DisksOf(s).DiskFault = true
	switch kind {
	case 0:
		r.Story.Highlight("%s's disk is full (%d bytes free) for %v", s.Name, spare, d)
		disk.Fill(spare)
	case 1:
		r.Story.Highlight("%s's next fsync will fail", s.Name)
		disk.FailSyncs(1)
	case 2:
		r.Story.Highlight("%s's next disk write will fail", s.Name)
		disk.FailWrites(1)
	}
	r.After(d, func() { RepairDisks(s) })
	return true
}

// failsSync has the sync of a large write fail. So the next start may find in the page cache what the
// disk lacks, in a sector that it does not write again.
func failsSync(r *Injector, f *strike) bool {
	s, disk, d := f.anybody("who"), cluster.DiskNames[f.oneOf("disk", 2, 1)], f.duration()
	if DisksOf(s).DiskFault {
		return false
	}
	DisksOf(s).DiskFault = true
	r.Story.Highlight("%s's next large fsync will fail (%s disk)", s.Name, disk)
	s.Host.Disk(disk).FailLargeSync()
	r.After(d, func() { RepairDisks(s) })
	return true
}

// crams fills the disk with a member's snapshots and values, and kills the member. So it starts on
// a full disk, and may be sent a snapshot then.
func crams(r *Injector, f *strike) bool {
	s, spare, d := f.anybody("who"), f.between("spare", 0, 2<<10), f.duration()
	if DisksOf(s).DiskFault || !s.Host.Up() {
		return false
	}
	DisksOf(s).DiskFault = true
	r.Story.Highlight("%s is killed; its disk is full (%d bytes free) for %v", s.Name, spare, d)
	s.Crash(false)
	s.Host.Disk("snap").Fill(spare)
	s.StartSoon()
	r.After(d, func() { RepairDisks(s) })
	return true
}

// lacksRoomForValues says whether a start has failed for want of room beside a snapshot. It needs
// none there.
func lacksRoomForValues(err error) bool {
	return errors.Is(err, port.ErrNoSpace) && strings.Contains(err.Error(), check.ValuePrefix)
}

// RepairDisks ends what badDisks has done to a member.
func RepairDisks(s *cluster.Seat) {
	for _, name := range cluster.DiskNames {
		s.Host.Disk(name).Drain()
		s.Host.Disk(name).FailSyncs(0)
		s.Host.Disk(name).FailWrites(0)
	}
	if DisksOf(s).DiskFault {
		s.Cluster.Story.Say("the disks of %s are well again", s.Name)
		DisksOf(s).DiskFault = false
	}
}

// RepairAllDisks is RepairDisks for all members.
func RepairAllDisks(r *Injector) {
	for _, s := range r.Seats {
		RepairDisks(s)
	}
}

var refusingDisk = cluster.Excuse{
	Why: "its disk has refused it something in this life",
	Applies: func(s *cluster.Seat, err error, starting bool) bool {
		if !excused(s, err) || starting && lacksRoomForValues(err) {
			return false
		}
		if !starting {
			s.Cluster.Counts.Failed++
		}
		return true
	},
}
