package sim

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim/workload"
)

// carried are the methods that clients call, by their path; looked up, never ranged.
var carried = byPath(
	serve.Unary(&call.Range), serve.Unary(&call.Put), serve.Unary(&call.DeleteRange),
	serve.Unary(&call.Txn), serve.Unary(&call.Compact), serve.RangeStream, serve.Watch,

	serve.Unary(&call.LeaseGrant), serve.Unary(&call.LeaseRevoke), serve.KeepAlive,
	serve.Unary(&call.LeaseTimeToLive), serve.Unary(&call.LeaseLeases),

	serve.Unary(&call.MemberList), serve.Unary(&call.MemberAdd), serve.Unary(&call.MemberPromote),
	serve.Unary(&call.MemberUpdate), serve.Unary(&call.MemberRemove),

	serve.Unary(&call.Alarm), serve.Unary(&call.Status), serve.Unary(&call.Hash),
	serve.Unary(&call.HashKV), serve.Unary(&call.MoveLeader), serve.Unary(&call.Defragment),
	serve.Unary(&call.Downgrade), serve.Snapshot,

	serve.Unary(&call.AuthEnable), serve.Unary(&call.AuthDisable), serve.Unary(&call.AuthStatus),
	serve.Unary(&call.Authenticate), serve.Unary(&call.UserAdd), serve.Unary(&call.UserGet),
	serve.Unary(&call.UserList), serve.Unary(&call.UserDelete), serve.Unary(&call.UserChangePassword),
	serve.Unary(&call.UserGrantRole), serve.Unary(&call.UserRevokeRole), serve.Unary(&call.RoleAdd),
	serve.Unary(&call.RoleGet), serve.Unary(&call.RoleList), serve.Unary(&call.RoleDelete),
	serve.Unary(&call.RoleGrantPermission), serve.Unary(&call.RoleRevokePermission),

	serve.Waiting(v3lockpb.Lock_Lock_FullMethodName, call.Lock),
	serve.AtOnce(v3lockpb.Lock_Unlock_FullMethodName, call.Unlock),
	serve.Waiting(v3electionpb.Election_Campaign_FullMethodName, call.Campaign),
	serve.AtOnce(v3electionpb.Election_Proclaim_FullMethodName, call.Proclaim),
	serve.AtOnce(v3electionpb.Election_Leader_FullMethodName, call.Leader),
	serve.AtOnce(v3electionpb.Election_Resign_FullMethodName, call.Resign),
	serve.Observe,
)

func byPath(methods ...*serve.Method) map[string]*serve.Method {
	all := make(map[string]*serve.Method)
	for _, m := range methods {
		all[m.Path] = m
	}
	return all
}

// pathOf is the method that an errand with this request calls.
func pathOf(request proto.Message) string {
	switch request.(type) {
	case workload.Streamed:
		return pb.KV_RangeStream_FullMethodName
	case *pb.SnapshotRequest:
		return pb.Maintenance_Snapshot_FullMethodName
	}
	return methodsByRequest[request.ProtoReflect().Descriptor().FullName()].Path
}

// inParts says whether a method answers its one request by several messages. As bytes such a call
// has a stream of its own. Its reply has all of it, and comes with the end of the stream.
func inParts(path string) bool {
	return path == pb.KV_RangeStream_FullMethodName || path == pb.Maintenance_Snapshot_FullMethodName
}

// onlyReads says whether a request has no effect, however it ends.
func onlyReads(request proto.Message) bool {
	switch request.(type) {
	case *pb.RangeRequest, workload.Streamed, *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest,
		*pb.MemberListRequest, *pb.AuthStatusRequest, *pb.AuthenticateRequest, *pb.AuthUserGetRequest,
		*pb.AuthUserListRequest, *pb.AuthRoleGetRequest, *pb.AuthRoleListRequest:
		return true
	}
	return false
}
