package sim

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// pickQuota makes space scarce in some runs. The quota is so small that clients use it up, and so large that the cluster serves again once all keys are deleted.
func (c *Setup) pickQuota() {
	s := prng.New(c.Seed, "alarms")
	quota := s.Between(12<<10, 26<<10)
	if !s.Permille(200) || c.Lag.Rounds > 0 {
		return // who writes as fast as it can would do nothing but wait for room
	}
	c.Limits.QuotaBytes, c.Mix.Alarms = quota, true
	if !prng.New(c.Seed, "alarms that stay").Permille(300) {
		c.Node.AlarmQuota = quota
	}
}

// pickDoubts has some of those runs know the alarm for corruption, too. While it is up nothing can be written, and no lease can end. So there are no clients that
// count on either.
func (c *Setup) pickDoubts() {
	if c.Doubts = c.Mix.Alarms && prng.New(c.Seed, "doubts").Permille(500); c.Doubts {
		c.Holders, c.Lockers, c.Candidates = 0, 0, 0
	}
}

// operator is a person who looks after the space where it is scarce. When an alarm is up, the operator lets it be for a while, so that clients meet it. Then the
// operator deletes all keys, compacts, and ends the alarm. In most runs the members end that alarm by themselves. After that the cluster has to serve puts
// again: every recovery of a run asks for that.
type operator struct {
	*client
	keeper *keeper
}

func (r *Run) addOperator() {
	if r.setup.Mix.Alarms {
		o := &operator{client: r.addClient()}
		r.actAs(&o.connection, "operator", rootUser)
		o.lookWithin(5 * time.Second)
		o.keeper, r.operated = r.addKeeper(), true
	}
}

// callOperator has somebody end the alarms where a plan has a quota, and nobody who looks after it.
func (r *Run) callOperator() {
	if r.follows == nil || r.setup.Limits.QuotaBytes == 0 || r.operated {
		return
	}
	r.operated = true
	o := &operator{client: r.addClient(), keeper: &keeper{}}
	r.actAs(&o.connection, "operator", rootUser)
	o.lookWithin(time.Second)
}

// lookWithin has the operator look for alarms before long.
func (o *operator) lookWithin(most time.Duration) {
	o.run.world.After(o.chance.Duration(most/5, most), world.Client, func() {
		if o.run.quiet {
			o.lookWithin(most)
			return
		}
		o.move()
		o.try(&pb.AlarmRequest{Action: pb.AlarmRequest_GET}, "", func(answer proto.Message) {
			alarms := answer.(*pb.AlarmResponse).GetAlarms()
			if len(alarms) == 0 {
				o.lookWithin(5 * time.Second)
				return
			}
			o.run.counts.Alarms++
			if o.doubts(alarms) {
				return
			}
			wait := o.chance.Duration(0, 4*time.Second)
			if o.run.healed {
				wait = 0
			}
			o.keeper.hurry = keeperHurry
			o.run.world.After(wait, world.Client, func() { o.carryOut(o.remedy(alarms)) })
		})
	})
}

// try makes a request. Where it fails, the operator does not go on, but looks for alarms again.
func (o *operator) try(m proto.Message, group string, then func(answer proto.Message)) {
	var op int
	o.done = func(ok bool) {
		made := &o.run.history[op]
		// An earlier attempt may have come as far as the compaction, and have failed after it.
		if ok || errors.Is(made.Err, rpctypes.ErrGRPCCompacted) {
			then(made.Response)
			return
		}
		o.lookWithin(time.Second)
	}
	op = o.send(m, group)
}

// doubts has the operator raise the alarm for corruption at times, for the whole cluster, while the one for space is up. Both must count.
func (o *operator) doubts(alarms []*pb.AlarmMember) bool {
	if !o.run.setup.Doubts || o.run.healed || slices.ContainsFunc(alarms, isCorrupt) || !o.chance.Permille(700) {
		return false
	}
	o.try(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT}, "", func(proto.Message) {
		o.run.counts.Doubts++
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
	steps = append(append(steps, workload.Clearance(&o.run.setup.Mix)...), workload.Request{Message: &pb.CompactionRequest{Physical: true}})
	end(func(a *pb.AlarmMember) bool { return !isCorrupt(a) && !o.run.endsItself(a) })
	return steps
}

func (o *operator) carryOut(steps []workload.Request) {
	if len(steps) == 0 || o.run.quiet {
		o.lookWithin(time.Second)
		return
	}
	if c, ok := steps[0].Message.(*pb.CompactionRequest); ok {
		c.Revision = o.seen
	}
	o.try(steps[0].Message, steps[0].Group, func(proto.Message) { o.carryOut(steps[1:]) })
}

// endsItself says whether an alarm ends without an operator.
func (r *Run) endsItself(a *pb.AlarmMember) bool {
	return r.setup.Node.AlarmQuota > 0 && a.GetAlarm() == pb.AlarmType_NOSPACE && a.GetMemberID() != 0
}

// relieved says whether no alarm has outlived its cause: there is none for space that ends by itself, or there is no room yet.
func (r *Run) relieved() bool {
	for _, s := range r.present() {
		if s.now == nil {
			continue
		}
		v := s.now.member.AcquireView()
		stored, _ := v.Sizes()
		outlived := node.Roomy(stored, r.setup.Node.AlarmQuota) && slices.ContainsFunc(v.Alarms(), r.endsItself)
		v.Release()
		if outlived {
			return false
		}
	}
	return true
}
