package call

import (
	"cmp"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// MinLeaseTTL returns the minimum lease TTL in seconds. As in etcd, it is 1.5 election timeouts,
// rounded up, so that no lease expires because of an election.
func MinLeaseTTL(tick time.Duration, electionTicks int) int64 {
	minTTL := time.Duration(3*electionTicks/2) * tick
	return int64((minTTL + time.Second - 1) / time.Second)
}

// LeaseGrant creates a lease (Lease.LeaseGrant). A TTL below the minimum is raised, as the response
// shows. If the id is 0, the member chooses one.
var LeaseGrant = Unary[*pb.LeaseGrantRequest, *pb.LeaseGrantResponse]{
	Method: pb.Lease_LeaseGrant_FullMethodName,
	Begin: func(l Limits, r *pb.LeaseGrantRequest) (Step, error) {
		if r.GetTTL() > statemachine.LeaseTTLMax {
			return Step{}, rpctypes.ErrGRPCLeaseTTLTooLarge
		}
		return propose(l, &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: r.GetID(), TTL: max(r.GetTTL(), l.MinLeaseTTL)}})
	},
	Finish: func(_ *pb.LeaseGrantRequest, o Outcome) (*pb.LeaseGrantResponse, error) {
		resp := o.Applied.Response.(*pb.LeaseGrantResponse)
		fillHeader(resp.GetHeader(), o.Status)
		return resp, nil
	},
}

// LeaseRevoke revokes a lease and deletes its keys, in one revision (Lease.LeaseRevoke).
var LeaseRevoke = Unary[*pb.LeaseRevokeRequest, *pb.LeaseRevokeResponse]{
	Method: pb.Lease_LeaseRevoke_FullMethodName,
	Begin: func(l Limits, r *pb.LeaseRevokeRequest) (Step, error) {
		return propose(l, &pb.InternalRaftRequest{LeaseRevoke: r})
	},
	Finish: func(_ *pb.LeaseRevokeRequest, o Outcome) (*pb.LeaseRevokeResponse, error) {
		resp := o.Applied.Response.(*pb.LeaseRevokeResponse)
		fillHeader(resp.GetHeader(), o.Status)
		return resp, nil
	},
}

// LeaseKeepAlive renews a lease, for one request of a Lease.LeaseKeepAlive stream. The response has
// TTL 0 if the lease does not exist.
var LeaseKeepAlive = Unary[*pb.LeaseKeepAliveRequest, *pb.LeaseKeepAliveResponse]{
	Method: pb.Lease_LeaseKeepAlive_FullMethodName, HasPriority: alwaysPriority[*pb.LeaseKeepAliveRequest],
	Begin: func(_ Limits, r *pb.LeaseKeepAliveRequest) (Step, error) {
		return Step{Need: Need{Kind: Renew, Lease: r.GetID()}}, nil
	},
	Authorize: func(a statemachine.Access, r *pb.LeaseKeepAliveRequest) error { return a.Renew(r.GetID()) },
	Finish: func(r *pb.LeaseKeepAliveRequest, o Outcome) (*pb.LeaseKeepAliveResponse, error) {
		return &pb.LeaseKeepAliveResponse{Header: newHeader(o.Status, o.Revision), ID: r.GetID(), TTL: o.Lease.Granted}, nil
	},
}

// Bounds of the keys that LeaseTimeToLive lists as Inline work.
const maxBriefKeys, maxBriefKeyBytes = 16, 4 << 10

var markExpiredBeforeKeys = mark.Rare("a lease is revoked before TimeToLive reads its keys")

// LeaseTimeToLive returns a lease's remaining TTL and attached keys (Lease.LeaseTimeToLive). The
// response has TTL -1 if the lease does not exist.
var LeaseTimeToLive = Unary[*pb.LeaseTimeToLiveRequest, *pb.LeaseTimeToLiveResponse]{
	Method: pb.Lease_LeaseTimeToLive_FullMethodName,
	Begin: func(_ Limits, r *pb.LeaseTimeToLiveRequest) (Step, error) {
		return Step{Need: Need{Kind: TimeToLive, Lease: r.GetID()}, View: r.GetKeys()}, nil
	},
	IsBrief: func(r *pb.LeaseTimeToLiveRequest, v *statemachine.View) bool {
		return v.LeaseKeysFit(r.GetID(), maxBriefKeys, maxBriefKeyBytes)
	},
	Authorize: func(a statemachine.Access, r *pb.LeaseTimeToLiveRequest) error {
		if r.GetKeys() {
			return a.SeeLease(r.GetID())
		}
		return a.Known()
	},
	Finish: func(r *pb.LeaseTimeToLiveRequest, o Outcome) (*pb.LeaseTimeToLiveResponse, error) {
		resp := &pb.LeaseTimeToLiveResponse{Header: newHeader(o.Status, o.Revision), ID: r.GetID(), TTL: -1}
		if !o.Lease.Found {
			return resp, nil
		}
		if o.View != nil {
			resp.Header.Revision = o.View.Revision()
			if _, ok := o.View.Lease(r.GetID()); !ok {
				markExpiredBeforeKeys.Hit()
				return resp, nil // it was revoked after the leader responded
			}
			resp.Keys = o.View.LeaseKeys(r.GetID())
		}
		// A new leader extends the remaining time, but does not guarantee the extension.
		resp.TTL = min(o.Lease.Remaining, o.Lease.Granted)
		resp.GrantedTTL = o.Lease.Granted
		return resp, nil
	},
}

// LeaseLeases lists all leases (Lease.LeaseLeases). Only the leader knows the deadlines, and lists
// the earliest first. Other members sort by id; etcd's order is meaningless there. Unlike etcd's,
// the list is linearizable: it has every lease granted before the call.
var LeaseLeases = Unary[*pb.LeaseLeasesRequest, *pb.LeaseLeasesResponse]{
	Method: pb.Lease_LeaseLeases_FullMethodName,
	Begin: func(Limits, *pb.LeaseLeasesRequest) (Step, error) {
		return Step{Need: Need{Kind: Linearize}, WithLeaseEnds: true}, nil
	},
	Authorize: func(a statemachine.Access, _ *pb.LeaseLeasesRequest) error { return a.SeeLeases() },
	Finish: func(_ *pb.LeaseLeasesRequest, o Outcome) (*pb.LeaseLeasesResponse, error) {
		return &pb.LeaseLeasesResponse{
			Header: newHeader(o.Status, o.View.Revision()), Leases: listLeases(o.View, o.LeaseEnds),
		}, nil
	},
}

// listLeases returns the leases of v: those with a deadline in its order, and then the others.
func listLeases(v *statemachine.View, deadlines []lease.Deadline) []*pb.LeaseStatus {
	ends := make(map[int64]port.Instant, len(deadlines)) // it may have leases that are newer than v
	for _, d := range deadlines {
		ends[d.ID] = d.At
	}
	leases := make([]lease.Deadline, 0, v.LeaseCount())
	for l := range v.Leases {
		end, known := ends[l.ID]
		if !known {
			end = math.MaxInt64
		}
		leases = append(leases, lease.Deadline{ID: l.ID, At: end})
	}
	slices.SortFunc(leases, func(a, b lease.Deadline) int {
		if a.At != b.At {
			return cmp.Compare(a.At, b.At)
		}
		return cmp.Compare(a.ID, b.ID)
	})
	slab := make([]pb.LeaseStatus, len(leases))
	list := make([]*pb.LeaseStatus, len(leases))
	for i, l := range leases {
		slab[i].ID = l.ID
		list[i] = &slab[i]
	}
	return list
}
