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

// AlarmClearer is the duty to end the alarm for space once there is room again, as after a compaction. An operator need not do it (etcd-io/etcd 9992).
//
// A member raises the alarm in its own name, by its own quota, and so it ends only its own. For all others the leader does it, by the leader's quota: for members that are away or were
// removed, and for those of a former cluster of which this one was made. An alarm that names no member was raised by a person, who ends it, too.
type AlarmClearer struct {
	env *core.Env
	core.NopTask
	lowOnSpace func() bool
	propose    func(rank core.Rank, request *pb.InternalRaftRequest, done func(core.Applied, error))
	// roomy counts for each alarm for space the ticks in a row in which there was room.
	roomy map[port.MemberID]int
	asked bool // the end of an alarm is on its way
	// silent counts the ticks in a row in which a member was not heard of. With each check of its quorum raft
	// forgets who was, so a single tick says nothing.
	silent map[port.MemberID]int
}

// NewAlarmClearer returns the task that clears the NOSPACE alarm.
func NewAlarmClearer(c *core.Env, p core.Proposer, lowOnSpace func() bool) *AlarmClearer {
	return &AlarmClearer{env: c, propose: p.Propose, lowOnSpace: lowOnSpace}
}

// roomyTimeouts is for how many election timeouts there must be room. A large put is refused while
// there is room for small ones, and whoever then lists the alarms is to find out why.
const roomyTimeouts = 3

// spare is how many bytes below the quota there must be room: else the next request would raise the alarm again.
func spare(quota int64) int64 { return min(quota/16, 2<<20) }

// BelowQuota says whether there is room again, under a quota that was used up.
func BelowQuota(stored, quota int64) bool { return stored < quota-spare(quota) }

var (
	markRelieved      = mark.New("the alarm for space ends by itself, as there is room again")
	markRelievedOther = mark.Rare("a leader ends the alarm for space of a member that is not there")
	markReliefFails   = mark.Rare("the end of an alarm comes to nothing, or nobody knows")
)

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
		if r.concerns(view, whose) && r.roomy[whose] > roomyTimeouts*r.env.Config().ElectionTicks {
			r.relieve(a)
			return
		}
	}
	ended := func(id port.MemberID, _ int) bool { return !slices.Contains(raised, id) }
	maps.DeleteFunc(r.silent, ended)
	maps.DeleteFunc(r.roomy, ended)
}

// concerns says whether this member is to end another one's alarm, or its own.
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

// away says, as leader, whether a member was not heard of for as long as an election takes.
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

func (r *AlarmClearer) relieve(a *pb.AlarmMember) {
	r.asked = true
	request := &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.GetMemberID(), Alarm: a.GetAlarm()}}
	statemachine.Itself.Sign(request)
	r.propose(core.InternalRank, request, func(_ core.Applied, err error) {
		r.asked = false
		if err != nil {
			markReliefFails.Hit()
			return // the next tick tries again
		}
		markRelieved.Hit()
		delete(r.roomy, port.MemberID(a.GetMemberID())) // it may be raised again before the next tick
		r.env.Log(port.Info, "space is available again: cleared the NOSPACE alarm", "member", port.MemberID(a.GetMemberID()), "quota", r.env.Config().AlarmQuota)
	})
}
