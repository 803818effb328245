package quota

import (
	"github.com/detcd/detcd/node/core"
)

// phase is how far a member has come since its start.
type phase uint8

const (
	// stale means that the member has applied no request of this run. The cluster may have left its
	// state far behind.
	stale phase = iota
	// joining means that it has, but does not serve yet. A slow member may never get further.
	joining
	joined
)

// situation is all that a member's policy depends on.
type situation struct {
	// memory is never Exhausted: a member cannot wait for that, as it would be killed.
	memory, disk core.Level
	quorum       core.Quorum
	phase        phase
	// ownAlarm is set if the member's state has its NOSPACE alarm, or it is proposing that.
	ownAlarm bool
	// smallSegmentsFit is set if an exhausted disk has room for a snapshot and a shrunk WAL segment.
	// That is the normal state of a very small disk.
	smallSegmentsFit bool
	// inGrace is set while a shortage may pass, because it has ended readers of old versions.
	inGrace bool
}

// level returns the level that the member reports to its peers. Before it has joined, no alarm of
// its own limits the cluster's data, so low memory is about to run out.
func (s situation) level() core.Level {
	if s.memory == core.Low && s.phase != joined {
		return core.Exhausted
	}
	return s.disk
}

// alarmAction is what a member does about the NOSPACE alarm.
type alarmAction uint8

const (
	// mayClear lets AlarmClearer clear the alarms that this member is responsible for.
	mayClear alarmAction = iota
	keep
	raise
)

// policy is what a member does about its space.
type policy struct {
	alarm alarmAction
	// full stops both the intake of entries and the serving of clients. A member that applies
	// nothing could not answer them.
	full   bool
	reason string
}

// policies is the table of rules. The first row that applies decides.
//
// A member with an alarm of its own is never full: the alarm bounds the entries, and the member
// must apply those that free space and clear the alarm.
var policies = [...]struct {
	applies func(situation) bool
	policy
}{
	{
		func(s situation) bool {
			return s.inGrace && s.disk != core.Exhausted && s.phase == joined
		},
		policy{keep, false, "readers of compacted versions have ended, which may free enough"},
	}, {
		func(s situation) bool { return s.memory == core.Low && s.phase == joined },
		policy{raise, false, "memory is low"},
	}, {
		func(s situation) bool {
			return s.level() == core.Exhausted && s.quorum.NotExhausted() && !s.ownAlarm
		},
		policy{keep, true, "this member is out of space, and a quorum goes on"},
	}, {
		func(s situation) bool { return s.smallSegmentsFit && s.memory == core.Enough },
		policy{mayClear, false,
			"the quorum needs this member, and its WAL goes on in small segments"},
	}, {
		func(s situation) bool {
			return s.disk >= core.Low && s.quorum.Space >= core.Low && s.phase == joined
		},
		policy{raise, false, "the disk is low, and no quorum has space"},
	}, {
		// A stale member takes no more than precedes its first request.
		func(s situation) bool {
			return s.level() >= core.Low && s.quorum.Space == core.Exhausted && s.phase == joining
		},
		policy{raise, false, "this member is short of space, and the quorum needs it"},
	}, {
		func(s situation) bool { return s.memory != core.Enough },
		policy{keep, false, "memory may be low"},
	}, {
		func(s situation) bool { return s.disk != core.Enough && s.quorum.Space != core.Enough },
		policy{keep, false, "the disk may be low, and no quorum is known to have space"},
	},
}

// policy looks the situation up in the table.
func (s situation) policy() policy {
	for i := range policies {
		if policies[i].applies(s) {
			return policies[i].policy
		}
	}
	return policy{mayClear, false, "this member has memory, and a quorum has disk space"}
}
