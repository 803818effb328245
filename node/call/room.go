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

// quotaReserve is what may be stored beyond the quota, in bytes, by requests that the alarm lets
// through. That lasts for the heartbeats of a full Kubernetes cluster until it compacts. What
// deletions take is not bounded.
func (l *Limits) quotaReserve() int64 {
	return min(max(l.QuotaBytes/10, 4<<20), l.QuotaBytes/4)
}

var (
	markQuota           = mark.Rare("the space quota is used up, and the alarm is raised")
	markLowResources    = mark.Rare("a member that is short of memory or disk refuses to store more")
	markExemptFromAlarm = mark.Rare("a request goes on although its member has raised the alarm for space in its place")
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
) (alarm *pb.InternalRaftRequest, _ error) {
	if linearized != nil {
		if err := p.authorizeEarly(linearized); err != nil {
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
	v := p.member.AcquireView()
	defer v.Release()
	lowResources, overQuota := p.member.Status().Short, p.gate.overQuota(cost, v)
	if !lowResources && !overQuota {
		return nil, nil
	}
	self, reserve := uint64(p.member.Status().ID), p.gate.Limits.quotaReserve()
	if overQuota && v.LacksAlarm(self, reserve) {
		markQuota.Hit()
		return statemachine.RaiseNoSpace(self, v.Format(), reserve), nil
	}
	if v.Spares(p.step.Request) {
		return nil, nil
	}
	markLowResources.HitIf(lowResources)
	if linearized != nil {
		return nil, rpctypes.ErrGRPCNoSpace
	}
	markNoSpaceLocally.Hit()
	p.need.Kind = Linearize // this member may not know yet what has made room
	return nil, nil
}

var markNoSpaceLocally = mark.New("a request that there is no room for waits for a newer state to say so")

// continueAfterAlarm takes what came of an alarm that was proposed in place of the request. It says whether
// the call goes on all the same.
func (p *Pending[Req, Resp]) continueAfterAlarm(r *Result) bool {
	if r.Err != nil {
		p.gate.warn("failed to raise the alarm", "error", r.Err)
		if r.Applied.Index != 0 {
			// The alarm was refused, and not the request: of entries in the oldest format nobody knows that
			// a member asks. Clients may safely try again.
			*r = Result{Err: node.ErrElsewhere}
		}
		return false
	}
	v := p.member.AcquireView()
	defer v.Release()
	if !v.Spares(p.step.Request) {
		r.Err = rpctypes.ErrGRPCNoSpace
		return false
	}
	markExemptFromAlarm.Hit()
	p.priority = p.caller.isAuthenticatedRoot(p.member) // the alarm went first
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
