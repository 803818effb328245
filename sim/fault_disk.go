package sim

import (
	"errors"
	"strings"

	"github.com/detcd/detcd/node/port"
)

// slowDisks makes a member's disks slow for a while.
func (r *Run) slowDisks(f *strike) bool {
	s := f.anybody("who")
	percent, d := int(f.between("percent", 500, 30_000)), f.duration()
	r.story.say("the disk of %s is %d times slower for %v", s.name, percent/100, d)
	s.host.SetSlowness(percent)
	r.faultAfter(d, func() { s.host.SetSlowness(100) })
	return true
}

func (r *Run) speedDisksUp() {
	for _, s := range r.seats {
		s.host.SetSlowness(100)
	}
}

// badDisks fills a disk up, or has its writes or syncs fail: the member must stop, and come back
// unharmed once there is room.
func (r *Run) badDisks(f *strike) bool {
	s := f.anybody("who")
	disk := s.host.Disk(diskNames[f.below("disk", len(diskNames))])
	kind, spare, d := f.kind("kind", 2, 1, 1), f.between("spare", 0, 4<<10), f.duration()
	if s.diskFault {
		return false
	}
	s.diskFault = true
	switch kind {
	case 0:
		r.story.say("a disk of %s has %d bytes left for %v", s.name, spare, d)
		disk.Fill(spare)
	case 1:
		r.story.say("a disk of %s fails its next sync", s.name)
		disk.FailSyncs(1)
	case 2:
		r.story.say("a disk of %s fails its next write", s.name)
		disk.FailWrites(1)
	}
	r.faultAfter(d, s.repairDisks)
	return true
}

// failsSync has the sync of a large write fail. So the next start may find in the page cache what the
// disk lacks, in a sector that it does not write again.
func (r *Run) failsSync(f *strike) bool {
	s, disk, d := f.anybody("who"), diskNames[f.kind("disk", 2, 1)], f.duration()
	if s.diskFault {
		return false
	}
	s.diskFault = true
	r.story.say("the disk %s of %s fails its next sync of more than a sector", disk, s.name)
	s.host.Disk(disk).FailLargeSync()
	r.faultAfter(d, s.repairDisks)
	return true
}

// crams fills the disk with a member's snapshots and values, and kills the member. So it starts on
// a full disk, and may be sent a snapshot then.
func (r *Run) crams(f *strike) bool {
	s, spare, d := f.anybody("who"), f.between("spare", 0, 2<<10), f.duration()
	if s.diskFault || !s.host.Up() {
		return false
	}
	s.diskFault = true
	r.story.say("%s is killed, and the disk with its values has %d bytes left for %v", s.name, spare, d)
	s.crash(false)
	s.host.Disk("snap").Fill(spare)
	s.bootSoon()
	r.faultAfter(d, s.repairDisks)
	return true
}

// lacksRoomForValues says whether a start has failed for want of room beside a snapshot. It needs
// none there.
func (s *seat) lacksRoomForValues(err error) bool {
	return errors.Is(err, port.ErrNoSpace) && strings.Contains(err.Error(), valueFiles)
}

// repairDisks ends what badDisks has done to a member.
func (s *seat) repairDisks() {
	for _, name := range diskNames {
		s.host.Disk(name).Drain()
		s.host.Disk(name).FailSyncs(0)
		s.host.Disk(name).FailWrites(0)
	}
	if s.diskFault {
		s.run.story.say("the disks of %s are well again", s.name)
		s.diskFault = false
	}
}

func (r *Run) repairDisks() {
	for _, s := range r.seats {
		s.repairDisks()
	}
}

var diskNames = []string{"wal", "snap"}
