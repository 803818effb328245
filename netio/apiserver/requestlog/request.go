package requestlog

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/detcd/detcd/node/inspectpb"
)

// request is the part of a request that is safe to log.
type request struct {
	fields fields
	// writes is set if it may change keys or the cluster, or copies all data.
	writes bool
	// outsidePrefix is set if it has key ranges, and none overlaps the prefix.
	outsidePrefix bool
}

func describe(message any, prefix []byte) request {
	k := keyList{prefix: prefix}
	switch r := message.(type) {
	case *pb.RangeRequest:
		k.add(opGet, r.GetKey(), r.GetRangeEnd())
	case *pb.PutRequest:
		k.add(opPut, r.GetKey(), nil)
	case *pb.DeleteRangeRequest:
		k.add(opDelete, r.GetKey(), r.GetRangeEnd())
	case *pb.TxnRequest:
		k.addTxn(r)
	case *pb.WatchCreateRequest:
		k.add(opWatch, r.GetKey(), r.GetRangeEnd())
	case *v3lockpb.LockRequest:
		k.addCandidates(opPut, r.GetName())
	case *v3lockpb.UnlockRequest:
		k.add(opDelete, r.GetKey(), nil)
	case *v3electionpb.CampaignRequest:
		k.addCandidates(opPut, r.GetName())
	case *v3electionpb.ProclaimRequest:
		k.add(opPut, r.GetLeader().GetKey(), nil)
	case *v3electionpb.ResignRequest:
		k.add(opDelete, r.GetLeader().GetKey(), nil)
	case *v3electionpb.LeaderRequest:
		k.addCandidates(opGet, r.GetName())
	case *inspectpb.UsageRequest:
		k.addPrefix(opGet, r.GetPrefix())
	case *inspectpb.FindRequest:
		k.addPrefix(opGet, r.GetPrefix())
	case *inspectpb.HistoryRequest:
		k.add(opGet, r.GetKey(), nil)
	default:
		f, writes := describeKeyless(message)
		return request{fields: f, writes: writes}
	}
	return k.request()
}

// describeKeyless describes a request that accesses no key by name. The prefix does not filter
// those: a revoked lease, a snapshot or a granted role may affect any key. Peer URLs are left out,
// as a URL can contain a password.
func describeKeyless(message any) (f fields, writes bool) {
	switch r := message.(type) {
	case *pb.LeaseGrantRequest, *pb.MemberAddRequest, *pb.DefragmentRequest, *pb.SnapshotRequest:
		return f, true
	case *pb.CompactionRequest:
		return f.int("compact-revision", r.GetRevision()), true
	case *pb.LeaseRevokeRequest:
		return f.id("lease", uint64(r.GetID())), true
	case *pb.LeaseTimeToLiveRequest:
		return f.id("lease", uint64(r.GetID())), false
	case *pb.MemberRemoveRequest:
		return f.id("member", r.GetID()), true
	case *pb.MemberUpdateRequest:
		return f.id("member", r.GetID()), true
	case *pb.MemberPromoteRequest:
		return f.id("member", r.GetID()), true
	case *pb.MoveLeaderRequest:
		return f.id("member", r.GetTargetID()), true
	case *pb.AlarmRequest:
		f = f.text("action", r.GetAction().String()).text("alarm", r.GetAlarm().String())
		return f, r.GetAction() != pb.AlarmRequest_GET
	case *pb.DowngradeRequest:
		f = f.text("action", r.GetAction().String())
		return f, r.GetAction() != pb.DowngradeRequest_VALIDATE
	case *inspectpb.ShadowCommand:
		return f.text("action", r.GetAction().String()), true
	}
	return describeAuth(message)
}

func describeAuth(message any) (f fields, writes bool) {
	const user, role = "target-user", "role"
	switch r := message.(type) {
	case *pb.AuthEnableRequest, *pb.AuthDisableRequest:
		return f, true
	case *pb.AuthenticateRequest:
		return f.text(user, r.GetName()), false
	case *pb.AuthUserGetRequest:
		return f.text(user, r.GetName()), false
	case *pb.AuthUserAddRequest:
		return f.text(user, r.GetName()), true
	case *pb.AuthUserDeleteRequest:
		return f.text(user, r.GetName()), true
	case *pb.AuthUserChangePasswordRequest:
		return f.text(user, r.GetName()), true
	case *pb.AuthUserGrantRoleRequest:
		return f.text(user, r.GetUser()).text(role, r.GetRole()), true
	case *pb.AuthUserRevokeRoleRequest:
		return f.text(user, r.GetName()).text(role, r.GetRole()), true
	case *pb.AuthRoleGetRequest:
		return f.text(role, r.GetRole()), false
	case *pb.AuthRoleAddRequest:
		return f.text(role, r.GetName()), true
	case *pb.AuthRoleDeleteRequest:
		return f.text(role, r.GetRole()), true
	case *pb.AuthRoleGrantPermissionRequest:
		p := r.GetPerm()
		f = f.text(role, r.GetName()).text("permission", p.GetPermType().String())
		return f.bytes("key", p.GetKey()).bytes("end", p.GetRangeEnd()), true
	case *pb.AuthRoleRevokePermissionRequest:
		f = f.text(role, r.GetRole())
		return f.bytes("key", r.GetKey()).bytes("end", r.GetRangeEnd()), true
	}
	return f, false
}
