package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/statemachine"
)

// Errors of etcd's election service, besides those of KV and Lease.
var (
	errMissingLeaderKey = status.Error(codes.Unknown, `"leader" field must be provided`)
	errNotLeader        = status.Error(codes.Unknown, "election: not leader")
	errNoLeader         = status.Error(codes.Unknown, "election: no leader")
)

// Campaign waits until the caller is elected (Election.Campaign). It queues, fails and is cancelled
// like Lock. A lease that already campaigns keeps its position, and gets the request's value. As in
// etcd, the header has the revision of the enqueuing transaction, or the previous revision if the
// key already existed. If the key is deleted during the wait, the error is "election: not leader";
// etcd would report success.
func Campaign(g *Admitter, m Replica, caller Caller, r *v3electionpb.CampaignRequest, done func(*v3electionpb.CampaignResponse, error)) (cancel func()) {
	c := &contender{
		admitter: g, member: m, caller: caller, prefix: queuePrefix(r.GetName()), lease: r.GetLease(), value: r.GetValue(), expiredErr: errNotLeader,
	}
	c.respond = func(_ *pb.ResponseHeader, err error) {
		if err != nil {
			done(nil, toClientLibraryError(err))
			return
		}
		if c.alreadyQueued {
			c.header.Revision--
		}
		leader := &v3electionpb.LeaderKey{Name: r.GetName(), Key: c.key, Rev: c.createRev, Lease: c.lease}
		done(&v3electionpb.CampaignResponse{Header: c.header, Leader: leader}, nil)
	}
	return c.start(v3electionpb.Election_Campaign_FullMethodName)
}

// Proclaim updates the leader's value, or fails with "election: not leader" (Election.Proclaim). A
// leader key without a lease gets one of 60 s, as in etcd. Like Do, it runs on the event loop, and
// calls done once.
func Proclaim(g *Admitter, m Replica, caller Caller, r *v3electionpb.ProclaimRequest, done func(*v3electionpb.ProclaimResponse, error)) {
	g.admit(caller, m, v3electionpb.Election_Proclaim_FullMethodName, checkLeaderKey(r.GetLeader()), func(caller Caller, err error) {
		if err != nil {
			done(nil, toClientLibraryError(err))
			return
		}
		proclaim(g, m, caller, r, done)
	})
}

// proclaim is Proclaim after admission.
func proclaim(g *Admitter, m Replica, caller Caller, r *v3electionpb.ProclaimRequest, done func(*v3electionpb.ProclaimResponse, error)) {
	leader := r.GetLeader()
	put := func(lease int64) {
		op := putOp(leader.GetKey(), r.GetValue(), lease)
		txnIfLeader(g, m, caller, leader, op, func(resp *pb.TxnResponse, err error) {
			switch {
			case err != nil:
				done(nil, toClientLibraryError(err))
			case !resp.GetSucceeded():
				done(nil, errNotLeader)
			default:
				done(&v3electionpb.ProclaimResponse{Header: resp.GetHeader()}, nil)
			}
		})
	}
	if leader.GetLease() != 0 {
		put(leader.GetLease())
		return
	}
	Do(g, m, caller, &LeaseGrant, sessionLeaseRequest(), func(resp *pb.LeaseGrantResponse, _ *Outcome, err error) {
		if err != nil {
			done(nil, toClientLibraryError(err))
			return
		}
		put(resp.GetID())
	})
}

// Resign deletes the leader's key, unless the key was recreated since the election
// (Election.Resign). Like Do, it runs on the event loop.
func Resign(g *Admitter, m Replica, caller Caller, r *v3electionpb.ResignRequest, done func(*v3electionpb.ResignResponse, error)) {
	leader := r.GetLeader()
	g.admit(caller, m, v3electionpb.Election_Resign_FullMethodName, checkLeaderKey(leader), func(caller Caller, err error) {
		if err != nil {
			done(nil, toClientLibraryError(err))
			return
		}
		txnIfLeader(g, m, caller, leader, deleteOp(leader.GetKey()), func(resp *pb.TxnResponse, err error) {
			if err != nil {
				done(nil, toClientLibraryError(err))
				return
			}
			done(&v3electionpb.ResignResponse{Header: resp.GetHeader()}, nil)
		})
	})
}

// checkLeaderKey refuses a request without a leader key.
func checkLeaderKey(leader *v3electionpb.LeaderKey) error {
	if leader == nil {
		return errMissingLeaderKey
	}
	return nil
}

// txnIfLeader applies op if the leader's key still has the create revision of its election.
func txnIfLeader(g *Admitter, m Replica, caller Caller, leader *v3electionpb.LeaderKey, op *pb.RequestOp, done func(*pb.TxnResponse, error)) {
	r := &pb.TxnRequest{Compare: []*pb.Compare{revisionEquals(pb.Compare_CREATE, leader.GetKey(), leader.GetRev())}, Success: []*pb.RequestOp{op}}
	Do(g, m, caller, &Txn, r, func(resp *pb.TxnResponse, _ *Outcome, err error) { done(resp, err) })
}

// Leader returns the current leader by a linearizable read, or fails with "election: no leader"
// (Election.Leader).
var Leader = Unary[*v3electionpb.LeaderRequest, *v3electionpb.LeaderResponse]{
	Method: v3electionpb.Election_Leader_FullMethodName, libraryErrors: true,
	Begin: func(Limits, *v3electionpb.LeaderRequest) (Step, error) {
		return Step{Need: Need{Kind: Linearize}}, nil
	},
	EstimateCost: func(r *v3electionpb.LeaderRequest, v *statemachine.View) int64 {
		return estimateRange(leaderRange(r), v)
	},
	Authorize: func(answer statemachine.Access, r *v3electionpb.LeaderRequest) error {
		return authorizeRange(answer, leaderRange(r))
	},
	Finish: func(r *v3electionpb.LeaderRequest, o Outcome) (*v3electionpb.LeaderResponse, error) {
		leader, err := o.paced().QueueHead(queuePrefix(r.GetName()))
		switch {
		case err != nil:
			return nil, err
		case leader == nil:
			return nil, errNoLeader
		}
		answer, err := Range.Finish(&pb.RangeRequest{Key: leader.GetKey()}, o)
		if err != nil {
			return nil, err
		}
		return &v3electionpb.LeaderResponse{Header: answer.Header, Kv: answer.Result.KeyValue(0)}, nil
	},
}

func leaderRange(r *v3electionpb.LeaderRequest) *pb.RangeRequest {
	return firstCreatedRequest(queuePrefix(r.GetName()))
}
