package quota

import (
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/space"
)

// usage is a member's state beside its limits, at one check.
type usage struct {
	space.Usage
	limit space.Limit
	disks space.Disks
	// obsoleteWAL is the size of the segments that could be deleted.
	obsoleteWAL int64
	// replayTarget is SpaceMonitor.ReplayTarget.
	replayTarget int64
	phase        phase
	// full is policy.full.
	full bool
	// inGrace is situation.inGrace.
	inGrace bool
}

// resource is the level of memory or disk space. From Low on, shortage has the figures and remedy.
// It is empty for a small disk that is exhausted, but still has room for shrunk WAL segments.
type resource struct {
	level    core.Level
	shortage string
}

// memory returns the level that follows was. A level falls only with a margin, so that the alarm
// does not flap. A full member needs none: it has stopped growing, and might never resume. Nor
// does one in its grace period, which has raised no alarm.
func (u *usage) memory(was core.Level) resource {
	shortage := u.limit.Shortage(&u.Usage, was >= core.Low && !u.full && !u.inGrace)
	switch {
	case shortage != "":
		return resource{core.Low, shortage}
	case u.phase == stale:
		return resource{level: core.Unknown}
	}
	return resource{level: core.Enough}
}

// disk is like memory.
func (u *usage) disk(was resource) resource {
	shortage := u.disks.DescribeShortage(&u.Usage, was.shortage != "" && !u.inGrace)
	switch {
	case space.Disks(u.disks).Exhausted(u.obsoleteWAL, u.Segment, was.level == core.Exhausted):
		return resource{core.Exhausted, shortage}
	case shortage == "":
		return resource{level: core.Enough}
	case u.Log > u.replayTarget:
		// Without the space for a snapshot, the WAL must not outgrow the memory for a restart.
		return resource{core.Exhausted, shortage}
	}
	return resource{core.Low, shortage}
}

// freesMemory reports whether the leader's state relieves a member's shortage of memory. A leader
// with a larger budget keeps more values in memory, so its figure can only show that a state fits.
// Equal states differ in it too, so it counts only after a compaction.
func freesMemory(own, leader core.Footprint, limit space.Limit, reserve int64) bool {
	if leader.Stored < own.Stored-own.Stored/16 && leader.Keys <= own.Keys {
		return true
	}
	use := space.Usage{Memory: leader.Memory, Keys: leader.Keys, Reserve: reserve}
	// Version 0.3.0 reports only its size, and so no compaction.
	return leader.Compacted > own.Compacted && limit.Shortage(&use, false) == ""
}
