package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/statemachine"
)

// overQuota says whether there is no room for so many bytes under the quota. A quota of 0 or less is none.
func (g *Gate) overQuota(cost int64, v *statemachine.View) bool {
	total, _ := v.Sizes()
	return g.Limits.QuotaBytes > 0 && cost > 0 && total+cost >= g.Limits.QuotaBytes
}

// reserve is what may be stored beyond the quota, in bytes, by requests that the alarm lets
// through. That lasts for the heartbeats of a full Kubernetes cluster until it compacts. What
// deletions take is not bounded.
func (l *Limits) reserve() int64 {
	return min(max(l.QuotaBytes/10, 4<<20), l.QuotaBytes/4)
}

var (
	markQuota  = mark.Rare("the space quota is used up, and the alarm is raised")
	markShort  = mark.Rare("a member that is short of memory or disk refuses to store more")
	markSpared = mark.Rare("a request goes on although its member has raised the alarm for space in its place")
)

// checkQuota is the last stage of admission. It judges a request that is about to be proposed, by the
// member's own state. So the quota is approximate, as etcd's is.
//
// Where the quota is used up, the alarm for space comes first: raise is to be proposed in place of
// the request. From then on the whole cluster stores nothing new, until there is room and the alarm
// is ended, by the member itself (node.Config.AlarmQuota) or by an operator. What may be stored all
// the same goes on to the log, which has the last word (statemachine/reserve.go). The rest is
// refused here: it would take room in the log.
//
// The caller may make the request: else anybody could raise the alarm.
func (p *Pending[Req, Resp]) checkQuota(
	linearized *statemachine.View,
) (raise *pb.InternalRaftRequest, _ error) {
	if linearized != nil {
		if err := p.judgeEarly(linearized); err != nil {
			return nil, err
		}
	}
	if p.step.Kind != Propose {
		return nil, nil
	}
	cost := storageCost(p.step.Request)
	if cost == 0 {
		return nil, nil
	}
	v := p.at.AcquireView()
	defer v.Release()
	short, over := p.at.Status().Short, p.gate.overQuota(cost, v)
	if !short && !over {
		return nil, nil
	}
	self, reserve := uint64(p.at.Status().ID), p.gate.Limits.reserve()
	if over && v.LacksAlarm(self, reserve) {
		markQuota.Hit()
		return statemachine.RaiseNoSpace(self, v.Format(), reserve), nil
	}
	if v.Spares(p.step.Request) {
		return nil, nil
	}
	markShort.HitIf(short)
	if linearized != nil {
		return nil, rpctypes.ErrGRPCNoSpace
	}
	markDoubtedRoom.Hit()
	p.need.Kind = Linearize // this member may not know yet what has made room
	return nil, nil
}

var markDoubtedRoom = mark.New("a request that there is no room for waits for a newer state to say so")

// goesOnRaised takes what came of an alarm that was proposed in place of the request. It says whether
// the call goes on all the same.
func (p *Pending[Req, Resp]) goesOnRaised(r *Result) bool {
	if r.Err != nil {
		p.gate.log("failed to raise the alarm", "error", r.Err)
		if r.Applied.Index != 0 {
			// The alarm was refused, and not the request: of entries in the oldest format nobody knows that
			// a member asks. Clients may safely try again.
			*r = Result{Err: node.ErrElsewhere}
		}
		return false
	}
	v := p.at.AcquireView()
	defer v.Release()
	if !v.Spares(p.step.Request) {
		r.Err = rpctypes.ErrGRPCNoSpace
		return false
	}
	markSpared.Hit()
	p.first = p.who.administers(p.at) // the alarm went first
	p.route(nil)
	return true
}

// What a stored key costs beside its own bytes and those of its value, and what a lease costs, in
// bytes, as etcd estimates it.
const (
	keyOverhead = 256
	leaseCost   = 64
)

// storageCost estimates what a request will store, in bytes; 0: nothing.
func storageCost(r *pb.InternalRaftRequest) int64 {
	switch {
	case r.Put != nil:
		return putCost(r.Put)
	case r.Txn != nil:
		return txnCost(r.Txn)
	case r.LeaseGrant != nil:
		return leaseCost
	}
	return 0
}

func putCost(r *pb.PutRequest) int64 { return keyOverhead + int64(len(r.GetKey())+len(r.GetValue())) }

// txnCost is that of the branch that would store more.
func txnCost(r *pb.TxnRequest) int64 {
	branch := func(ops []*pb.RequestOp) (sum int64) {
		for _, op := range ops {
			if p := op.GetRequestPut(); p != nil {
				sum += putCost(p)
			} else if t := op.GetRequestTxn(); t != nil {
				sum += txnCost(t)
			}
		}
		return sum
	}
	return max(branch(r.GetSuccess()), branch(r.GetFailure()))
}
