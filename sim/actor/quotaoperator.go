package actor

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// quotaOperator handles NOSPACE alarms. It leaves an alarm active for a while, so that clients hit
// it. Then it deletes all keys, compacts, and clears the alarm, unless the members do that
// themselves, as in most runs. The cluster must then accept puts again, which every recovery
// checks.
type quotaOperator struct {
	*client.Client
	writer *kubeWriter
	actors *Actors
	// failures counts the requests that have failed since the faults ended.
	failures int
}

// failuresBeforeFailover is the number of failures after which the operator tries the other voters.
const failuresBeforeFailover = 3

// chooseMember picks an endpoint. The few that the clients know may all stay cut from the leader.
func (o *quotaOperator) chooseMember() {
	o.SwitchEndpoint()
	voters := slices.DeleteFunc(o.Run.Voters(), func(s *cluster.Replica) bool { return s.Absent })
	if o.Run.Setup.Asked > 0 && o.failures >= failuresBeforeFailover && len(voters) > 0 {
		o.At = voters[o.failures%len(voters)]
	}
}

func addQuotaOperator(a *Actors) {
	if a.Setup.Mix.Alarms {
		o := &quotaOperator{Client: a.Add(), actors: a}
		a.ActAs(&o.Connection, "operator", client.RootUser)
		o.scheduleAlarmCheck(5 * time.Second)
		o.writer = addKubeWriter(a)
		a.hasQuotaOperator = true
	}
}

// AddQuotaOperator adds an operator to clear alarms, if the run has a quota and none yet.
func AddQuotaOperator(a *Actors) {
	if a.Setup.Limits.QuotaBytes == 0 || a.hasQuotaOperator {
		return
	}
	a.hasQuotaOperator = true
	o := &quotaOperator{Client: a.Add(), writer: &kubeWriter{}, actors: a}
	a.ActAs(&o.Connection, "operator", client.RootUser)
	o.scheduleAlarmCheck(time.Second)
}

// scheduleAlarmCheck lists the alarms within maxDelay, and handles any.
func (o *quotaOperator) scheduleAlarmCheck(maxDelay time.Duration) {
	o.Run.World.After(o.Rand.Duration(maxDelay/5, maxDelay), world.Client, func() {
		if o.Run.Quiet && !o.actors.HasQuotaOperator {
			o.scheduleAlarmCheck(maxDelay)
			return
		}
		o.chooseMember()
		o.try(&pb.AlarmRequest{Action: pb.AlarmRequest_GET}, func(resp proto.Message) {
			alarms := resp.(*pb.AlarmResponse).GetAlarms()
			if len(alarms) == 0 {
				o.scheduleAlarmCheck(5 * time.Second)
				return
			}
			o.Run.Counts.Alarms++
			if o.maybeRaiseCorruptAlarm(alarms) {
				return
			}
			wait := o.Rand.Duration(0, 4*time.Second)
			if o.Run.Healed {
				wait = 0
			}
			o.writer.burstLeft = kubeWriterBurst
			o.Run.World.After(wait, world.Client, func() { o.runSteps(o.recoverySteps(alarms)) })
		})
	})
}

// try sends a request. On failure the operator starts over with an alarm check.
func (o *quotaOperator) try(m proto.Message, done func(resp proto.Message)) {
	var op int
	o.Done = func(ok bool) {
		result := &o.Run.History[op]
		// An earlier attempt may have compacted and then failed.
		if ok || errors.Is(result.Err, rpctypes.ErrGRPCCompacted) {
			done(result.Response)
			return
		}
		if o.Run.Healed {
			o.failures++
		}
		o.scheduleAlarmCheck(time.Second)
	}
	op = o.Send(m)
}

// maybeRaiseCorruptAlarm sometimes raises a cluster-wide CORRUPT alarm during a NOSPACE alarm, and
// reports whether it did. Both must take effect.
func (o *quotaOperator) maybeRaiseCorruptAlarm(alarms []*pb.AlarmMember) bool {
	if !o.Run.Setup.CorruptAlarms || o.Run.Healed || slices.ContainsFunc(alarms, isCorrupt) || !o.Rand.Permille(700) {
		return false
	}
	o.try(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT}, func(proto.Message) {
		o.Run.Counts.CorruptAlarms++
		o.scheduleAlarmCheck(time.Second)
	})
	return true
}

func isCorrupt(a *pb.AlarmMember) bool { return a.GetAlarm() == pb.AlarmType_CORRUPT }

// recoverySteps returns the requests that free space and then clear the alarms. A CORRUPT alarm
// blocks writes, so it is cleared first. runSteps sets the compaction's revision.
func (o *quotaOperator) recoverySteps(alarms []*pb.AlarmMember) (steps []proto.Message) {
	deactivate := func(match func(*pb.AlarmMember) bool) {
		for _, a := range alarms {
			if match(a) {
				steps = append(steps, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.GetMemberID(), Alarm: a.GetAlarm()})
			}
		}
	}
	deactivate(isCorrupt)
	steps = append(append(steps, workload.Clearance(&o.Run.Setup.Mix)...), &pb.CompactionRequest{Physical: true})
	deactivate(func(a *pb.AlarmMember) bool { return !isCorrupt(a) && !clearsAutomatically(o.Run.Cluster, a) })
	return steps
}

func (o *quotaOperator) runSteps(steps []proto.Message) {
	if len(steps) == 0 || o.Run.Quiet && !o.actors.HasQuotaOperator {
		o.scheduleAlarmCheck(time.Second)
		return
	}
	if c, ok := steps[0].(*pb.CompactionRequest); ok && c.Revision == 0 {
		c.Revision = o.Seen
	}
	o.try(steps[0], func(proto.Message) {
		if !o.actors.shouldRepeat() {
			steps = steps[1:]
		}
		o.runSteps(steps)
	})
}

// clearsAutomatically reports whether an alarm is cleared without an operator.
func clearsAutomatically(c *cluster.Cluster, a *pb.AlarmMember) bool {
	return c.Setup.Node.AlarmQuota > 0 && a.GetAlarm() == pb.AlarmType_NOSPACE && a.GetMemberID() != 0
}

// ownerHasSpace reports whether the member that raised an alarm, if it runs, is below the quota. It
// clears the alarm by its own size. That may exceed its peers': if it applied a compaction late, it
// keeps the tombstones of keys that were created again meanwhile, until the next compaction.
func ownerHasSpace(c *cluster.Cluster, a *pb.AlarmMember) bool {
	for _, s := range c.Present() {
		if s.Process != nil && uint64(s.Peer.ID) == a.GetMemberID() {
			v := s.Process.Member.AcquireView()
			stored, _ := v.Sizes()
			v.Release()
			return quota.BelowQuota(stored, c.Setup.Node.AlarmQuota)
		}
	}
	return true
}

// AlarmsCleared reports whether the members have cleared every NOSPACE alarm that they should. It
// is false while an alarm that needs no operator is active although there is free space.
func AlarmsCleared(c *cluster.Cluster) bool {
	for _, s := range c.Present() {
		if s.Process == nil {
			continue
		}
		v := s.Process.Member.AcquireView()
		stored, _ := v.Sizes()
		hasStaleAlarm := quota.BelowQuota(stored, c.Setup.Node.AlarmQuota) &&
			slices.ContainsFunc(v.Alarms(), func(a *pb.AlarmMember) bool {
				return clearsAutomatically(c, a) && ownerHasSpace(c, a)
			})
		v.Release()
		if hasStaleAlarm {
			return false
		}
	}
	return true
}
