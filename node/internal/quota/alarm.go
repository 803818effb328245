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
// The leader also clears, by its own quota, the alarms of members that are unreachable, were
// removed, or belonged to the cluster from which this one was restored. An alarm that names no
// member was raised by an operator, who must clear it.
type AlarmClearer struct {
	core.NopTask
	env        *core.Env
	lowOnSpace func() bool
	propose    func(core.Rank, *pb.InternalRaftRequest, func(core.Applied, error))

	// roomy counts, for each member's alarm, the consecutive ticks with enough space.
	roomy map[port.MemberID]int
	// silent counts the consecutive ticks in which a member was inactive. A single tick proves
	// nothing, because Raft resets RecentActive at each quorum check.
	silent map[port.MemberID]int
	// asked reports that a proposal to clear an alarm is in flight.
	asked bool
}

// NewAlarmClearer returns the task that clears the NOSPACE alarm.
func NewAlarmClearer(c *core.Env, p core.Proposer, lowOnSpace func() bool) *AlarmClearer {
	return &AlarmClearer{env: c, propose: p.Propose, lowOnSpace: lowOnSpace}
}

// roomyTimeouts is the number of election timeouts for which there must be space. A large put can
// raise the alarm while small ones would fit, and its client should have time to see the alarm.
const roomyTimeouts = 3

var (
	markRelieved      = mark.New("the alarm for space ends by itself, as there is room again")
	markRelievedOther = mark.Rare("a leader ends the alarm for space of a member that is not " +
		"there")
	markReliefFails = mark.Rare("the end of an alarm comes to nothing, or nobody knows")
)

// Tick clears at most one alarm.
func (r *AlarmClearer) Tick(port.Instant) {
	quota := r.env.Config().AlarmQuota
	if quota <= 0 || r.asked || r.env.Stopping() || r.env.Err() != nil {
		clear(r.silent)
		return
	}
	view := r.env.Machine().Published()
	if stored, _ := view.Sizes(); r.lowOnSpace() || !BelowQuota(stored, quota) {
		clear(r.silent)
		clear(r.roomy)
		return
	}
	if r.roomy == nil {
		r.roomy = map[port.MemberID]int{}
	}
	var raised []port.MemberID
	for _, a := range view.Alarms() {
		if a.GetAlarm() != pb.AlarmType_NOSPACE {
			continue
		}
		whose := port.MemberID(a.GetMemberID())
		raised = append(raised, whose)
		r.roomy[whose]++
		responsible := r.concerns(view, whose)
		if responsible && r.roomy[whose] > roomyTimeouts*r.env.Config().ElectionTicks {
			r.relieve(a)
			return
		}
	}
	ended := func(id port.MemberID, _ int) bool { return !slices.Contains(raised, id) }
	maps.DeleteFunc(r.silent, ended)
	maps.DeleteFunc(r.roomy, ended)
}

// concerns reports whether this member is responsible for clearing a member's alarm. It must be
// called once per tick and alarm, because it counts that member's inactive ticks.
func (r *AlarmClearer) concerns(view *statemachine.View, whose port.MemberID) bool {
	if whose == r.env.ID() {
		return true
	}
	if whose == 0 || !r.env.IsLeader() || !r.env.AppliedOwnTerm() {
		delete(r.silent, whose)
		return false
	}
	_, member := view.Member(uint64(whose))
	away := !member || r.away(whose)
	markRelievedOther.HitIf(away)
	return away
}

// away counts a tick, and reports whether a member has been inactive for an election timeout. Only
// the leader calls it.
func (r *AlarmClearer) away(id port.MemberID) bool {
	heard := false
	r.env.Raft().WithProgress(func(of uint64, _ raft.ProgressType, pr tracker.Progress) {
		heard = heard || port.MemberID(of) == id && pr.RecentActive
	})
	if heard {
		delete(r.silent, id)
		return false
	}
	if r.silent == nil {
		r.silent = map[port.MemberID]int{}
	}
	r.silent[id]++
	return r.silent[id] > r.env.Config().ElectionTicks
}

// relieve proposes to clear an alarm.
func (r *AlarmClearer) relieve(a *pb.AlarmMember) {
	r.asked = true
	request := &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
		Action:   pb.AlarmRequest_DEACTIVATE,
		MemberID: a.GetMemberID(),
		Alarm:    a.GetAlarm(),
	}}
	statemachine.Itself.Sign(request)
	r.propose(core.InternalRank, request, func(_ core.Applied, err error) {
		r.asked = false
		if err != nil {
			markReliefFails.Hit()
			return // the next tick retries
		}
		markRelieved.Hit()
		id := port.MemberID(a.GetMemberID())
		delete(r.roomy, id) // the alarm may be raised again before the next tick
		r.env.Log(port.Info, "space is available again: cleared the NOSPACE alarm",
			"member", id, "quota", r.env.Config().AlarmQuota)
	})
}

// BelowQuota reports whether the stored bytes are far enough below quota to clear the alarm.
func BelowQuota(stored, quota int64) bool { return stored < quota-spare(quota) }

// spare returns how many bytes of the quota must be unused, so that the next request does not raise
// the alarm again.
func spare(quota int64) int64 { return min(quota/16, 2<<20) }
