package quota

import (
	"cmp"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/diskspace"
	"github.com/detcd/detcd/node/space"
)

// usage is a member's state beside its limits, at one check.
type usage struct {
	space.Use
	limit space.Limit
	disks space.Disks
	// obsoleteWAL is the size of the segments that could be deleted.
	obsoleteWAL int64
	// replayTarget is SpaceMonitor.ReplayTarget.
	replayTarget int64
	phase        phase
}

// resource is the level of memory or disk space. From Low on, shortage has the figures and remedy.
type resource struct {
	level    core.Level
	shortage string
}

// memory returns the level that follows was. A level falls only with a margin, so that the alarm
// does not flap. A joining member gets none: it has stopped growing, and might never resume.
func (u *usage) memory(was core.Level) resource {
	shortage := u.limit.Shortage(&u.Use, was >= core.Low && u.phase == joined)
	switch {
	case shortage != "":
		return resource{core.Low, shortage}
	case u.phase == stale:
		return resource{level: core.Unknown}
	}
	return resource{level: core.Enough}
}

// disk is like memory.
func (u *usage) disk(was core.Level) resource {
	shortage := u.disks.Shortage(&u.Use, was >= core.Low)
	switch {
	case diskspace.Disks(u.disks).Exhausted(u.obsoleteWAL, u.Segment, was == core.Exhausted):
		return resource{core.Exhausted, cmp.Or(shortage, "disk: less than half a WAL segment is free")}
	case shortage == "":
		return resource{level: core.Enough}
	case u.Log > u.replayTarget:
		// Without the space for a snapshot, the WAL must not outgrow the memory for a restart.
		return resource{core.Exhausted, shortage}
	}
	return resource{core.Low, shortage}
}

// freesMemory reports whether a member would need notably less memory for the leader's state.
// Values on disk can hide that in its size. Equal states differ in memory too, so that counts only
// after a compaction.
func freesMemory(own, leader core.Footprint) bool {
	less := func(theirs, ours int64) bool { return theirs < ours-ours/16 }
	return less(leader.Stored, own.Stored) || leader.Compacted > own.Compacted &&
		(less(leader.Memory, own.Memory) || less(leader.Keys, own.Keys))
}
