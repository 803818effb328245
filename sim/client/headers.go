package client

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/sim/report/story"
)

// observeReply records the outcome of any call, and checks its response header.
func (cl *Clients) observeReply(call *Call, reply Reply) {
	cl.FaultFree.recordReply(call, reply, cl.Now())
	response, _ := reply.Value.(proto.Message)
	err, _ := reply.Value.(error)
	if a, ok := reply.Value.(Answer); ok {
		response, err = a.Response, a.Err
	}
	call.conn.Who.Heard(err)
	if header := HeaderOf(response); header != nil {
		member := uint64(call.To.Peer.ID)
		v := cl.Checks.Headers.Check(member, uint64(reply.incarnation), header, call.minHeader, replicas.ResponseKind{SameProcess: reply.incarnation == call.startIncarnation, NeedsLeader: dependsOnLeader(response), NoRevision: isMembershipResponse(response)})
		if v != nil {
			v.Message += fmt.Sprintf("\nIt is the response to a call made at %s: %v", observed.FormatTime(call.startedAt), story.Text{Message: response})
			cl.Violated(v.WithSubject(observed.Subject{Leases: leaseIDsIn(response), From: uint64(call.startedAt)}))
		}
	}
}

// leaseIDsIn returns the lease ids in a response.
func leaseIDsIn(response proto.Message) []int64 {
	if l, is := response.(interface{ GetID() int64 }); is {
		return []int64{l.GetID()}
	}
	return nil
}

// isMembershipResponse reports whether a response is from the Cluster service or MoveLeader. These
// carry no revision.
func isMembershipResponse(response proto.Message) bool {
	switch response.(type) {
	case *pb.MemberListResponse, *pb.MemberAddResponse, *pb.MemberPromoteResponse, *pb.MemberUpdateResponse, *pb.MemberRemoveResponse, *pb.MoveLeaderResponse:
		return true
	}
	return false
}

// dependsOnLeader reports whether a response always requires a leader. Reads and transactions may
// be served from local state, so they do not count.
func dependsOnLeader(response proto.Message) bool {
	switch response.(type) {
	case *pb.PutResponse, *pb.DeleteRangeResponse, *pb.CompactionResponse, *pb.LeaseGrantResponse, *pb.LeaseRevokeResponse, *pb.LeaseKeepAliveResponse,
		*pb.LeaseTimeToLiveResponse, *pb.LeaseLeasesResponse, *v3lockpb.LockResponse, *v3lockpb.UnlockResponse, *v3electionpb.CampaignResponse,
		*v3electionpb.ProclaimResponse, *v3electionpb.ResignResponse, *v3electionpb.LeaderResponse:
		return true
	}
	return false
}
