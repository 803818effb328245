package serve

import (
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/detcd/detcd/node/api/call"
)

// Methods lists all API methods, each with its definition in package call.
var Methods = []*Method{
	Unary(&call.Range), RangeStream, Unary(&call.Put),
	Unary(&call.DeleteRange), Unary(&call.Txn), Unary(&call.Compact),

	Watch,

	Unary(&call.LeaseGrant), Unary(&call.LeaseRevoke), KeepAlive,
	Unary(&call.LeaseTimeToLive), Unary(&call.LeaseLeases),

	Waiting(v3lockpb.Lock_Lock_FullMethodName, call.Lock),
	NonBlocking(v3lockpb.Lock_Unlock_FullMethodName, call.Unlock),

	Waiting(v3electionpb.Election_Campaign_FullMethodName, call.Campaign),
	NonBlocking(v3electionpb.Election_Proclaim_FullMethodName, call.Proclaim),
	NonBlocking(v3electionpb.Election_Resign_FullMethodName, call.Resign),
	Unary(&call.Leader), Observe,

	Unary(&call.Alarm), Unary(&call.Status), Unary(&call.Hash),
	Unary(&call.HashKV), Unary(&call.Defragment), Unary(&call.MoveLeader),
	Unary(&call.Downgrade), Snapshot,

	Unary(&call.MemberList), Unary(&call.MemberAdd), Unary(&call.MemberRemove),
	Unary(&call.MemberUpdate), Unary(&call.MemberPromote),

	Unary(&call.AuthEnable), Unary(&call.AuthDisable), Unary(&call.AuthStatus),
	Unary(&call.Authenticate), Unary(&call.UserAdd), Unary(&call.UserGet),
	Unary(&call.UserList), Unary(&call.UserDelete), Unary(&call.UserChangePassword),
	Unary(&call.UserGrantRole), Unary(&call.UserRevokeRole), Unary(&call.RoleAdd),
	Unary(&call.RoleGet), Unary(&call.RoleList), Unary(&call.RoleDelete),
	Unary(&call.RoleGrantPermission), Unary(&call.RoleRevokePermission),

	Unary(&call.Usage), Unary(&call.Find), Unary(&call.History),
	Unary(&call.Activity), Unary(&call.Report),

	Unary(&call.ShadowStatus), Unary(&call.ShadowCommand),

	Unary(&call.BackupState),
}
