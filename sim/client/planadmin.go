package client

import (
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
)

// A plan can hold membership changes and leadership transfers. Stored plans call their sender
// "steward", so that word must not change:
//
//	4s client who=steward at=m1 MemberAddRequest peerURLs:"http://new:2380" isLearner:true
//	6s client who=steward at=m1 added=0 MemberPromoteRequest
//	8s client who=steward at=m0 member=m2 MemberRemoveRequest
//
// Member ids depend on earlier events. So a line identifies an initial member by name
// (MemberChoice), and a later one by the number added before it (AddedChoice).

const membershipOperatorName, MemberChoice, AddedChoice = "steward", "member", "added"

func isMembershipRequest(m proto.Message) bool {
	_, adds := m.(*pb.MemberAddRequest)
	return adds || MemberIn(m) != nil
}

// MemberIn returns a request's member id field, or nil.
func MemberIn(m proto.Message) *uint64 {
	switch r := m.(type) {
	case *pb.MemberPromoteRequest:
		return &r.ID
	case *pb.MemberRemoveRequest:
		return &r.ID
	case *pb.MemberUpdateRequest:
		return &r.ID
	case *pb.MoveLeaderRequest:
		return &r.TargetID
	}
	return nil
}

// membershipEvent returns the plan event for a membership call.
func (c *Call) membershipEvent(request proto.Message) *plan.Event {
	r, event := c.conn.Run, c.planEvent(membershipOperatorName, proto.Clone(request))
	id := MemberIn(event.Request)
	if id == nil {
		return event
	}
	replicaIndex := slices.IndexFunc(r.Replicas, func(s *cluster.Replica) bool { return uint64(s.Peer.ID) == *id })
	*id = 0
	if replicaIndex >= r.Setup.Members {
		event.Choose(AddedChoice, strconv.Itoa(replicaIndex-r.Setup.Members))
	} else if replicaIndex >= 0 {
		event.Choose(MemberChoice, r.Replicas[replicaIndex].Name)
	}
	return event
}

// A plan can also hold downgrades, defragmentations and backups:
//
//	4s client who=operator at=m1 DefragmentRequest

// operatorName is the sender of maintenance requests in a plan.
const operatorName = "operator"

// IsMaintenance reports whether m is an operator's maintenance request.
func IsMaintenance(m proto.Message) bool {
	switch m.(type) {
	case *pb.DowngradeRequest, *pb.DefragmentRequest, *pb.SnapshotRequest:
		return true
	}
	return false
}
