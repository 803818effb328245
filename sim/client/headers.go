package client

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/sim/story"
)

// came sees what came of a call of any service.
func (r *Clients) came(e *Call, p Reply) {
	r.Calm.came(e, p, r.Now())
	response, _ := p.Value.(proto.Message)
	err, _ := p.Value.(error)
	if a, ok := p.Value.(Answer); ok {
		response, err = a.Response, a.Err
	}
	e.conn.Who.Heard(err)
	if header := HeaderOf(response); header != nil {
		member := uint64(e.To.Peer.ID)
		v := r.Checks.Headers.Answer(member, uint64(p.epoch), header, e.since, replicas.Kind{SameRun: p.epoch == e.life, Led: led(response), NoRevision: aboutMembers(response)})
		if v != nil {
			v.Story += fmt.Sprintf("\nIt is the answer to a call that was made at %s: %v", linearizability.Clock(e.asked), story.Text{Message: response})
			r.Violated(v.About(linearizability.Subject{Leases: leasesIn(response), From: uint64(e.asked)}))
		}
	}
}

// leasesIn are the leases that an answer names.
func leasesIn(response proto.Message) []int64 {
	if l, is := response.(interface{ GetID() int64 }); is {
		return []int64{l.GetID()}
	}
	return nil
}

// aboutMembers says whether an answer is of the Cluster service, or of a request for another leader. These tell no revision.
func aboutMembers(response proto.Message) bool {
	switch response.(type) {
	case *pb.MemberListResponse, *pb.MemberAddResponse, *pb.MemberPromoteResponse, *pb.MemberUpdateResponse, *pb.MemberRemoveResponse, *pb.MoveLeaderResponse:
		return true
	}
	return false
}

// led says whether an answer depends on a leader. Reads and transactions may do, or be from a state that is at hand; they are not judged by that.
func led(response proto.Message) bool {
	switch response.(type) {
	case *pb.PutResponse, *pb.DeleteRangeResponse, *pb.CompactionResponse, *pb.LeaseGrantResponse, *pb.LeaseRevokeResponse, *pb.LeaseKeepAliveResponse,
		*pb.LeaseTimeToLiveResponse, *pb.LeaseLeasesResponse, *v3lockpb.LockResponse, *v3lockpb.UnlockResponse, *v3electionpb.CampaignResponse,
		*v3electionpb.ProclaimResponse, *v3electionpb.ResignResponse, *v3electionpb.LeaderResponse:
		return true
	}
	return false
}
