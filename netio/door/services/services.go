package services

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/serve"
)

// described are the services of the API, as their protocol files have them.
var described = []*grpc.ServiceDesc{
	&pb.KV_ServiceDesc, &pb.Watch_ServiceDesc, &pb.Lease_ServiceDesc, &pb.Maintenance_ServiceDesc,
	&pb.Cluster_ServiceDesc, &pb.Auth_ServiceDesc, &v3lockpb.Lock_ServiceDesc,
	&v3electionpb.Election_ServiceDesc, &inspectpb.Inspect_ServiceDesc,
}

// api is all their methods. Each says which call of package call it is.
var api = []*serve.Method{
	serve.Unary(&call.Range), serve.RangeStream, serve.Unary(&call.Put),
	serve.Unary(&call.DeleteRange), serve.Unary(&call.Txn), serve.Unary(&call.Compact),

	serve.Watch,

	serve.Unary(&call.LeaseGrant), serve.Unary(&call.LeaseRevoke), serve.KeepAlive,
	serve.Unary(&call.LeaseTimeToLive), serve.Unary(&call.LeaseLeases),

	serve.Waiting(v3lockpb.Lock_Lock_FullMethodName, call.Lock),
	serve.AtOnce(v3lockpb.Lock_Unlock_FullMethodName, call.Unlock),

	serve.Waiting(v3electionpb.Election_Campaign_FullMethodName, call.Campaign),
	serve.AtOnce(v3electionpb.Election_Proclaim_FullMethodName, call.Proclaim),
	serve.AtOnce(v3electionpb.Election_Resign_FullMethodName, call.Resign),
	serve.AtOnce(v3electionpb.Election_Leader_FullMethodName, call.Leader), serve.Observe,

	serve.Unary(&call.Alarm), serve.Unary(&call.Status), serve.Unary(&call.Hash),
	serve.Unary(&call.HashKV), serve.Unary(&call.Defragment), serve.Unary(&call.MoveLeader),
	serve.Unary(&call.Downgrade), serve.Snapshot,

	serve.Unary(&call.MemberList), serve.Unary(&call.MemberAdd), serve.Unary(&call.MemberRemove),
	serve.Unary(&call.MemberUpdate), serve.Unary(&call.MemberPromote),

	serve.Unary(&call.AuthEnable), serve.Unary(&call.AuthDisable), serve.Unary(&call.AuthStatus),
	serve.Unary(&call.Authenticate), serve.Unary(&call.UserAdd), serve.Unary(&call.UserGet),
	serve.Unary(&call.UserList), serve.Unary(&call.UserDelete), serve.Unary(&call.UserChangePassword),
	serve.Unary(&call.UserGrantRole), serve.Unary(&call.UserRevokeRole), serve.Unary(&call.RoleAdd),
	serve.Unary(&call.RoleGet), serve.Unary(&call.RoleList), serve.Unary(&call.RoleDelete),
	serve.Unary(&call.RoleGrantPermission), serve.Unary(&call.RoleRevokePermission),

	serve.Unary(&call.Usage), serve.Unary(&call.Find), serve.Unary(&call.History),
	serve.Unary(&call.Activity), serve.Unary(&call.Report),
}

// countAnswer counts what etcd's metrics tell of answers.
func (t *traffic) countAnswer(answer any) {
	switch r := answer.(type) {
	case *pb.PutResponse:
		t.operations.puts.Add(1)
	case *pb.DeleteRangeResponse:
		t.operations.deletes.Add(1)
	case *pb.TxnResponse:
		t.operations.countTxn(r)
	case *pb.LeaseGrantResponse:
		t.leaseTTL.Observe(float64(r.GetTTL()))
	case *pb.MemberPromoteResponse:
		t.promotions.Add(1)
	}
}

// countDecided counts what they tell of calls that have come through the gate.
func (t *traffic) countDecided(path string, start time.Time, way *waitLog, err error) {
	switch path {
	case pb.KV_Range_FullMethodName:
		if work, did := way.lastWork(); did && err == nil {
			t.ranged.Observe(work.Seconds())
		} else if did {
			t.rangeFailed.Observe(work.Seconds())
		}
		fallthrough
	case pb.KV_RangeStream_FullMethodName:
		if err == nil {
			t.operations.ranges.Add(1)
		}
	case pb.Maintenance_Hash_FullMethodName:
		t.hash.Observe(time.Since(start).Seconds())
	case pb.Maintenance_HashKV_FullMethodName:
		t.hashKV.Observe(time.Since(start).Seconds())
	}
}
