package actor

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// operator is a person who looks after the space where it is scarce. When an alarm is up, the operator lets it be for a while, so that clients meet it. Then the
// operator deletes all keys, compacts, and ends the alarm. In most runs the members end that alarm by themselves. After that the cluster has to serve puts
// again: every recovery of a run asks for that.
type operator struct {
	*client.Client
	keeper *keeper
	actors *Actors
}

func addOperator(r *Actors) {
	if r.Setup.Mix.Alarms {
		o := &operator{Client: r.Add(), actors: r}
		r.ActAs(&o.Connection, "operator", client.RootUser)
		o.lookWithin(5 * time.Second)
		o.keeper, r.operated = addKeeper(r), true
	}
}

// CallOperator has somebody end the alarms where a run has a quota and no operator.
func CallOperator(r *Actors) {
	if r.Setup.Limits.QuotaBytes == 0 || r.operated {
		return
	}
	r.operated = true
	o := &operator{Client: r.Add(), keeper: &keeper{}, actors: r}
	r.ActAs(&o.Connection, "operator", client.RootUser)
	o.lookWithin(time.Second)
}

// lookWithin has the operator look for alarms before long.
func (o *operator) lookWithin(most time.Duration) {
	o.Run.World.After(o.Chance.Duration(most/5, most), world.Client, func() {
		if o.Run.Quiet && !o.actors.OperatorOnCall {
			o.lookWithin(most)
			return
		}
		o.Move()
		o.try(&pb.AlarmRequest{Action: pb.AlarmRequest_GET}, "", func(answer proto.Message) {
			alarms := answer.(*pb.AlarmResponse).GetAlarms()
			if len(alarms) == 0 {
				o.lookWithin(5 * time.Second)
				return
			}
			o.Run.Counts.Alarms++
			if o.doubts(alarms) {
				return
			}
			wait := o.Chance.Duration(0, 4*time.Second)
			if o.Run.Healed {
				wait = 0
			}
			o.keeper.hurry = keeperHurry
			o.Run.World.After(wait, world.Client, func() { o.carryOut(o.remedy(alarms)) })
		})
	})
}

// try makes a request. Where it fails, the operator does not go on, but looks for alarms again.
func (o *operator) try(m proto.Message, group string, then func(answer proto.Message)) {
	var op int
	o.Done = func(ok bool) {
		made := &o.Run.History[op]
		// An earlier attempt may have come as far as the compaction, and have failed after it.
		if ok || errors.Is(made.Err, rpctypes.ErrGRPCCompacted) {
			then(made.Response)
			return
		}
		o.lookWithin(time.Second)
	}
	op = o.Send(m, group)
}

// doubts has the operator raise the alarm for corruption at times, for the whole cluster, while the one for space is up. Both must count.
func (o *operator) doubts(alarms []*pb.AlarmMember) bool {
	if !o.Run.Setup.Doubts || o.Run.Healed || slices.ContainsFunc(alarms, isCorrupt) || !o.Chance.Permille(700) {
		return false
	}
	o.try(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT}, "", func(proto.Message) {
		o.Run.Counts.Doubts++
		o.lookWithin(time.Second)
	})
	return true
}

func isCorrupt(a *pb.AlarmMember) bool { return a.GetAlarm() == pb.AlarmType_CORRUPT }

// remedy is what makes room and ends the alarms, in this order. A corrupt store can't be written, so that alarm ends first. The compaction has yet to be told its revision.
func (o *operator) remedy(alarms []*pb.AlarmMember) (steps []workload.Request) {
	end := func(which func(*pb.AlarmMember) bool) {
		for _, a := range alarms {
			if which(a) {
				steps = append(steps, workload.Request{Message: &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.GetMemberID(), Alarm: a.GetAlarm()}})
			}
		}
	}
	end(isCorrupt)
	steps = append(append(steps, workload.Clearance(&o.Run.Setup.Mix)...), workload.Request{Message: &pb.CompactionRequest{Physical: true}})
	end(func(a *pb.AlarmMember) bool { return !isCorrupt(a) && !endsItself(o.Run.Cluster, a) })
	return steps
}

func (o *operator) carryOut(steps []workload.Request) {
	if len(steps) == 0 || o.Run.Quiet && !o.actors.OperatorOnCall {
		o.lookWithin(time.Second)
		return
	}
	if c, ok := steps[0].Message.(*pb.CompactionRequest); ok && c.Revision == 0 {
		c.Revision = o.Seen
	}
	o.try(steps[0].Message, steps[0].Group, func(proto.Message) {
		if !o.actors.needless() {
			steps = steps[1:]
		}
		o.carryOut(steps)
	})
}

// endsItself says whether an alarm ends without an operator.
func endsItself(r *cluster.Cluster, a *pb.AlarmMember) bool {
	return r.Setup.Node.AlarmQuota > 0 && a.GetAlarm() == pb.AlarmType_NOSPACE && a.GetMemberID() != 0
}

// ownerHasSpace reports whether the member that raised an alarm, if it runs, is below the quota. It
// clears the alarm by its own size. That may exceed its peers': if it applied a compaction late, it
// keeps the tombstones of keys that were created again meanwhile, until the next compaction.
func ownerHasSpace(r *cluster.Cluster, a *pb.AlarmMember) bool {
	for _, s := range r.Present() {
		if s.Process != nil && uint64(s.Peer.ID) == a.GetMemberID() {
			v := s.Process.Member.AcquireView()
			stored, _ := v.Sizes()
			v.Release()
			return node.Roomy(stored, r.Setup.Node.AlarmQuota)
		}
	}
	return true
}

// Relieved says whether no alarm has outlived its cause: there is none for space that ends by itself, or there is no room yet.
func Relieved(r *cluster.Cluster) bool {
	for _, s := range r.Present() {
		if s.Process == nil {
			continue
		}
		v := s.Process.Member.AcquireView()
		stored, _ := v.Sizes()
		outlived := node.Roomy(stored, r.Setup.Node.AlarmQuota) &&
			slices.ContainsFunc(v.Alarms(), func(a *pb.AlarmMember) bool {
				return endsItself(r, a) && ownerHasSpace(r, a)
			})
		v.Release()
		if outlived {
			return false
		}
	}
	return true
}
