package quota

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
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
	propose    func(core.Priority, *pb.InternalRaftRequest, func(core.Applied, error))

	waits alarmWaits
	// proposing reports that a proposal to clear an alarm is in flight.
	proposing bool
}

// NewAlarmClearer returns the task that clears the NOSPACE alarm. chunks returns a follower's
// progress in a snapshot transfer.
func NewAlarmClearer(
	env *core.Env, proposer core.Proposer, keepsAlarm func() bool,
	chunks func(follower port.MemberID) uint32,
) *AlarmClearer {
	return &AlarmClearer{
		env: env, propose: proposer.Propose, keepsAlarm: keepsAlarm, chunks: chunks,
		waits: alarmWaits{},
	}
}

var (
	markAlarmCleared = mark.New("the NOSPACE alarm is cleared automatically")
	markClearFails   = mark.Rare("clearing the NOSPACE alarm fails, or its outcome is unknown")
)

// Tick clears at most one alarm.
func (c *AlarmClearer) Tick(port.Instant) {
	quota := c.env.Config().AlarmQuota
	if quota <= 0 || c.proposing || c.env.Stopping() || c.env.Err() != nil {
		c.waits.pause()
		return
	}
	view := c.env.Machine().Published()
	var alarms []alarm
	if !c.keepsAlarm() && BelowQuota(view.QuotaBytes(), quota) {
		alarms = c.observe(view)
	}
	if owner, ok := c.waits.tick(alarms, c.env.Config().ElectionTicks); ok {
		c.clearAlarm(owner)
	}
}

// observe returns the NOSPACE alarms that name a member.
func (c *AlarmClearer) observe(view *statemachine.View) (alarms []alarm) {
	applied, _ := c.env.Machine().Applied()
	for _, raised := range view.Alarms() {
		if raised.GetAlarm() != pb.AlarmType_NOSPACE || raised.GetMemberID() == 0 {
			continue
		}
		a := alarm{owner: port.MemberID(raised.GetMemberID())}
		a.own = a.owner == c.env.ID()
		a.leads = c.env.IsLeader() && c.env.AppliedOwnTerm()
		_, a.isMember = view.Member(raised.GetMemberID())
		c.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
			if id == raised.GetMemberID() {
				a.active, a.caughtUp, a.match = pr.RecentActive, pr.Match >= applied, pr.Match
				a.chunks = c.chunks(a.owner)
			}
		})
		alarms = append(alarms, a)
	}
	return alarms
}

// clearAlarm proposes to clear an alarm.
func (c *AlarmClearer) clearAlarm(id port.MemberID) {
	c.proposing = true
	request := &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action:   pb.AlarmRequest_DEACTIVATE,
		MemberID: uint64(id),
		Alarm:    pb.AlarmType_NOSPACE,
	}}
	statemachine.MemberCaller.Sign(request)
	c.propose(core.InternalPriority, request, func(_ core.Applied, err error) {
		c.proposing = false
		if err != nil {
			markClearFails.Hit()
			return // the next tick retries
		}
		markAlarmCleared.Hit()
		delete(c.waits, id) // the alarm may be raised again before the next tick
		c.env.Log(port.Info, "space is available again: cleared the NOSPACE alarm",
			"member", id, "quota", c.env.Config().AlarmQuota)
	})
}

// BelowQuota reports whether the stored bytes are far enough below quota to clear the alarm.
func BelowQuota(stored, quota int64) bool { return stored < quota-quotaMargin(quota) }

// quotaMargin returns how many bytes of the quota must be unused, so that the next request does not
// raise the alarm again.
func quotaMargin(quota int64) int64 { return min(quota/16, 2<<20) }
