package quota

import (
	"maps"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// alarm is a NOSPACE alarm, as a member that has space observes it.
type alarm struct {
	owner port.MemberID
	// own is set if the observer is the owner, and leads if it is the leader.
	own, leads bool
	// The rest is what a leader knows of the owner. active is Raft's RecentActive, and chunks the
	// progress of a snapshot transfer.
	isMember, active, caughtUp bool
	match                      uint64
	chunks                     uint32
}

// alarmWaits has the state of each alarm that waits to be cleared. It is never iterated in order.
type alarmWaits map[port.MemberID]alarmWait

type alarmWait struct {
	// ticks counts the consecutive ticks with enough space.
	ticks int
	inactivity
}

// inactivity counts the consecutive ticks in which a leader has seen no sign of life of a member.
type inactivity struct {
	// silent counts ticks without a message. A single one proves nothing, because Raft resets
	// RecentActive at each quorum check.
	silent int
	// stuck counts ticks in which the member lagged, and took no entry or snapshot chunk.
	stuck  int
	match  uint64
	chunks uint32
}

// Durations in election timeouts.
const (
	// clearAfterTimeouts is for how long there must be space. A large put can raise the alarm while
	// small ones would fit, and its client should have time to see the alarm.
	clearAfterTimeouts = 3
	// hungAfterTimeouts is after how long without an fsync a member counts as hung. It is long, as
	// a member that is short of space is often slow, and needs its alarm.
	hungAfterTimeouts = 20
)

var markPeerAlarmCleared = mark.Rare("a leader finds the NOSPACE alarm of an absent member")

// tick counts a tick, and returns the owner of an alarm to clear. alarms is empty if the member
// lacks space.
func (waits alarmWaits) tick(alarms []alarm, electionTicks int) (owner port.MemberID, ok bool) {
	for _, a := range alarms {
		w := waits[a.owner]
		w.ticks++
		absent := false
		if a.leads && !a.own {
			absent = !a.isMember || w.inactive(a, electionTicks)
			markPeerAlarmCleared.HitIf(absent)
		} else {
			w.inactivity = inactivity{}
		}
		waits[a.owner] = w
		if (a.own || absent) && w.ticks > clearAfterTimeouts*electionTicks {
			return a.owner, true
		}
	}
	maps.DeleteFunc(waits, func(id port.MemberID, _ alarmWait) bool {
		return !slices.ContainsFunc(alarms, func(a alarm) bool { return a.owner == id })
	})
	return 0, false
}

// pause records a tick without an observation, in which any member may have been active.
func (waits alarmWaits) pause() {
	for id, w := range waits {
		waits[id] = alarmWait{ticks: w.ticks}
	}
}

// inactive counts a tick, and reports whether a member is unreachable or hung. A member whose disk
// hangs answers heartbeats, but may never apply the compaction that frees the space.
func (n *inactivity) inactive(a alarm, electionTicks int) bool {
	n.silent++
	n.stuck++
	if a.active {
		n.silent = 0
	}
	if a.caughtUp || a.match != n.match || a.chunks > n.chunks {
		n.stuck = 0
	}
	n.match, n.chunks = a.match, a.chunks
	return n.silent > electionTicks || n.stuck > hungAfterTimeouts*electionTicks
}
