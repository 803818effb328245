package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
)

// overQuota reports whether cost more bytes would reach the quota. A quota of 0 or less is
// unlimited.
func (g *Admitter) overQuota(cost int64, v *statemachine.View) bool {
	return g.Limits.QuotaBytes > 0 && cost > 0 && v.QuotaBytes()+cost >= g.Limits.QuotaBytes
}

// quotaReserve returns the bytes that requests exempt from the alarm may store beyond the quota.
// That covers the heartbeats of a full Kubernetes cluster until it compacts. Deletions are not
// limited.
func (l *Limits) quotaReserve() int64 {
	return min(max(l.QuotaBytes/10, 4<<20), l.QuotaBytes/4)
}

var (
	markQuota           = mark.Rare("the space quota is exceeded, and the alarm is raised")
	markLowResources    = mark.Rare("a member that is short of memory or disk refuses to store more")
	markExemptFromAlarm = mark.Rare("an exempt request is proposed after it raised the NOSPACE alarm")
)

// checkQuota is the last stage of admission. It checks a proposal against the local state, so the
// quota is approximate, as in etcd.
//
// If the quota is exceeded, it returns a NOSPACE alarm to propose instead of the request. The
// cluster then stores nothing new until space is freed and the alarm is cleared, by the member
// (core.Config.AlarmQuota) or an operator. Exempt requests are still proposed, and finally checked
// on apply (statemachine/nospacereserve.go). Others are refused here, as they would take space in
// the log.
//
// The caller must be authorized first, or any client could raise the alarm.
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
	lowResources, overQuota := p.member.Status().NeedsSpaceAlarm, p.admitter.overQuota(cost, v)
	if !lowResources && !overQuota {
		return nil, nil
	}
	self, reserve := uint64(p.member.Status().ID), p.admitter.Limits.quotaReserve()
	if overQuota && v.LacksAlarm(self, reserve) {
		markQuota.Hit()
		return statemachine.RaiseNoSpace(self, v.Format(), reserve), nil
	}
	if v.ReserveAllows(p.step.Request) {
		return nil, nil
	}
	markLowResources.HitIf(lowResources)
	if linearized != nil {
		return nil, rpctypes.ErrGRPCNoSpace
	}
	markNoSpaceLocally.Hit()
	p.need.Kind = Linearize // a newer state may have free space
	return nil, nil
}

var markNoSpaceLocally = mark.New("a request without free space is rechecked by a linearizable read")

// continueAfterAlarm handles the result of an alarm proposed instead of the request. It reports
// whether the request is proposed anyway.
func (p *Pending[Req, Resp]) continueAfterAlarm(r *Result) bool {
	if r.Err != nil {
		p.admitter.warn("failed to raise the alarm", "error", r.Err)
		if r.Applied.Index != 0 {
			// The alarm was refused, not the request: entries in the oldest format cannot identify
			// a member as their caller. Clients may safely retry.
			*r = Result{Err: core.ErrNotProposable}
		}
		return false
	}
	v := p.member.AcquireView()
	defer v.Release()
	if !v.ReserveAllows(p.step.Request) {
		r.Err = rpctypes.ErrGRPCNoSpace
		return false
	}
	markExemptFromAlarm.Hit()
	p.priority = p.caller.isAuthenticatedRoot(p.member) // drop the alarm's priority
	p.route(nil)
	return true
}

// etcd's estimates, in bytes, of a stored key's overhead and of a lease.
const (
	keyOverhead = 256
	leaseCost   = 64
)

// storageCost estimates the bytes that a request will store.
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

// txnCost returns the cost of the more expensive branch.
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
