package quota

import (
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// AlarmClearer is the task that clears the NOSPACE alarm once there is space again, as after a
// compaction. With etcd, an operator must do that (etcd-io/etcd#9992).
//
// A member raises the alarm in its own name and by its own quota, so it clears only its own alarm.
// The leader also clears, by its own quota, the alarms of members that are unreachable or
// hung, were removed, or belonged to the cluster from which this one was restored. An alarm that
// names no member was raised by an operator, who must clear it.
type AlarmClearer struct {
	core.NopTask
	env        *core.Env
	keepsAlarm func() bool // SpaceMonitor.KeepsAlarm
	chunks     func(follower port.MemberID) uint32
	propose    func(core.Rank, *pb.InternalRaftRequest, func(core.Applied, error))

	// ticksWithSpace counts, for each member's alarm, the consecutive ticks with enough space.
	ticksWithSpace map[port.MemberID]int
	// inactiveTicks tracks the other members that have raised the alarm.
	inactiveTicks map[port.MemberID]inactivity
	// proposing reports that a proposal to clear an alarm is in flight.
	proposing bool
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

// hungAfterTimeouts is the number of election timeouts without an fsync after which a member counts
// as hung. It is long, as a member that is short of space is often slow, and needs its alarm.
const hungAfterTimeouts = 20

// NewAlarmClearer returns the task that clears the NOSPACE alarm. chunks returns a follower's
// progress in a snapshot transfer.
func NewAlarmClearer(
	env *core.Env, proposer core.Proposer, keepsAlarm func() bool,
	chunks func(follower port.MemberID) uint32,
) *AlarmClearer {
	return &AlarmClearer{env: env, propose: proposer.Propose, keepsAlarm: keepsAlarm, chunks: chunks}
}

// clearAfterTimeouts is the number of election timeouts for which there must be space. A large put
// can raise the alarm while small ones would fit, and its client should have time to see the alarm.
const clearAfterTimeouts = 3

var (
	markAlarmCleared     = mark.New("the NOSPACE alarm is cleared automatically")
	markPeerAlarmCleared = mark.Rare("a leader finds the NOSPACE alarm of an absent member")
	markClearFails       = mark.Rare("clearing the NOSPACE alarm fails, or its outcome is unknown")
)

// Tick clears at most one alarm.
func (c *AlarmClearer) Tick(port.Instant) {
	quota := c.env.Config().AlarmQuota
	if quota <= 0 || c.proposing || c.env.Stopping() || c.env.Err() != nil {
		clear(c.inactiveTicks)
		return
	}
	view := c.env.Machine().Published()
	if c.keepsAlarm() || !BelowQuota(view.QuotaBytes(), quota) {
		clear(c.inactiveTicks)
		clear(c.ticksWithSpace)
		return
	}
	if c.ticksWithSpace == nil {
		c.ticksWithSpace = map[port.MemberID]int{}
	}
	var raised []port.MemberID
	for _, a := range view.Alarms() {
		if a.GetAlarm() != pb.AlarmType_NOSPACE {
			continue
		}
		owner := port.MemberID(a.GetMemberID())
		raised = append(raised, owner)
		c.ticksWithSpace[owner]++
		responsible := c.responsibleFor(view, owner)
		waited := c.ticksWithSpace[owner] > clearAfterTimeouts*c.env.Config().ElectionTicks
		if responsible && waited {
			c.clearAlarm(a)
			return
		}
	}
	cleared := func(id port.MemberID, _ int) bool { return !slices.Contains(raised, id) }
	maps.DeleteFunc(c.inactiveTicks, func(id port.MemberID, _ inactivity) bool {
		return cleared(id, 0)
	})
	maps.DeleteFunc(c.ticksWithSpace, cleared)
}

// responsibleFor reports whether this member is responsible for clearing a member's alarm. It must
// be called once per tick and alarm, because it counts that member's inactive ticks.
func (c *AlarmClearer) responsibleFor(view *statemachine.View, owner port.MemberID) bool {
	if owner == c.env.ID() {
		return true
	}
	if owner == 0 || !c.env.IsLeader() || !c.env.AppliedOwnTerm() {
		delete(c.inactiveTicks, owner)
		return false
	}
	_, member := view.Member(uint64(owner))
	absent := !member || c.inactive(owner)
	markPeerAlarmCleared.HitIf(absent)
	return absent
}

// inactive counts a tick, and reports whether a member is unreachable or hung. A member whose disk
// hangs answers heartbeats, but may never apply the compaction that frees the space. Only the
// leader calls it.
func (c *AlarmClearer) inactive(id port.MemberID) bool {
	ticks := c.inactiveTicks[id]
	ticks.silent++
	ticks.stuck++
	applied, _ := c.env.Machine().Applied()
	c.env.Raft().WithProgress(func(peer uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(peer) != id {
			return
		}
		if pr.RecentActive {
			ticks.silent = 0
		}
		chunks := c.chunks(id)
		if pr.Match >= applied || pr.Match != ticks.match || chunks > ticks.chunks {
			ticks.stuck = 0
		}
		ticks.match = pr.Match
		ticks.chunks = chunks
	})
	if c.inactiveTicks == nil {
		c.inactiveTicks = map[port.MemberID]inactivity{}
	}
	c.inactiveTicks[id] = ticks
	timeout := c.env.Config().ElectionTicks
	return ticks.silent > timeout || ticks.stuck > hungAfterTimeouts*timeout
}

// clearAlarm proposes to clear an alarm.
func (c *AlarmClearer) clearAlarm(a *pb.AlarmMember) {
	c.proposing = true
	request := &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action:   pb.AlarmRequest_DEACTIVATE,
		MemberID: a.GetMemberID(),
		Alarm:    a.GetAlarm(),
	}}
	statemachine.Itself.Sign(request)
	c.propose(core.InternalRank, request, func(_ core.Applied, err error) {
		c.proposing = false
		if err != nil {
			markClearFails.Hit()
			return // the next tick retries
		}
		markAlarmCleared.Hit()
		id := port.MemberID(a.GetMemberID())
		delete(c.ticksWithSpace, id) // the alarm may be raised again before the next tick
		c.env.Log(port.Info, "space is available again: cleared the NOSPACE alarm",
			"member", id, "quota", c.env.Config().AlarmQuota)
	})
}

// BelowQuota reports whether the stored bytes are far enough below quota to clear the alarm.
func BelowQuota(stored, quota int64) bool { return stored < quota-quotaMargin(quota) }

// quotaMargin returns how many bytes of the quota must be unused, so that the next request does not
// raise the alarm again.
func quotaMargin(quota int64) int64 { return min(quota/16, 2<<20) }
