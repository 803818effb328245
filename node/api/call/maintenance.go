package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/port"
)

// Alarm lists, raises or clears alarms (Maintenance.Alarm). As in etcd, even listing goes through
// the Raft log: `etcdctl endpoint health` uses it to check that proposals work.
var Alarm = Unary[*pb.AlarmRequest, *pb.AlarmResponse]{
	Method: pb.Maintenance_Alarm_FullMethodName, HasPriority: alwaysPriority[*pb.AlarmRequest],
	scope: alarmScope,
	Begin: func(l Limits, r *pb.AlarmRequest) (Step, error) {
		return propose(l, &pb.InternalRaftRequest{Alarm: r})
	},
	Finish: func(_ *pb.AlarmRequest, o Outcome) (*pb.AlarmResponse, error) {
		resp := o.Applied.Response.(*pb.AlarmResponse)
		fillHeader(resp.GetHeader(), o.Status)
		return resp, nil
	},
}

// Hash returns the hash of this member's whole replicated state (Maintenance.Hash). It is
// comparable only between detcd members.
var Hash = Unary[*pb.HashRequest, *pb.HashResponse]{
	Method:    pb.Maintenance_Hash_FullMethodName,
	scope:     adminScope[*pb.HashRequest],
	Begin:     func(Limits, *pb.HashRequest) (Step, error) { return Step{Need: Need{Kind: Work}}, nil },
	Authorize: requireAdmin[*pb.HashRequest],
	Finish: func(_ *pb.HashRequest, o Outcome) (*pb.HashResponse, error) {
		h := o.View.StateHash()
		return &pb.HashResponse{Header: newHeader(o.Status, o.View.Revision()), Hash: uint32(h) ^ uint32(h>>32)}, nil
	},
}

// HashKV returns etcd's hash of the revision history up to a revision, 0 for the member's newest
// (Maintenance.HashKV). It is equal on members with the same history and compacted revision,
// including stock etcd. Like etcd, the member remembers the hashes from before the last ten
// compactions (node.CompactionHash). For other revisions Finish scans the whole store, so run it
// outside the event loop.
var HashKV = Unary[*pb.HashKVRequest, *pb.HashKVResponse]{
	Method:    pb.Maintenance_HashKV_FullMethodName,
	scope:     adminScope[*pb.HashKVRequest],
	Begin:     func(Limits, *pb.HashKVRequest) (Step, error) { return Step{Need: Need{Kind: Work}}, nil },
	Authorize: requireAdmin[*pb.HashKVRequest],
	Finish: func(r *pb.HashKVRequest, o Outcome) (*pb.HashKVResponse, error) {
		rev := r.GetRevision()
		if p, isCached := o.Status.CompactionHash(rev); isCached && p.Compacted <= o.View.CompactRevision() {
			return &pb.HashKVResponse{
				Header: newHeader(o.Status, o.View.Revision()), Hash: p.Hash, CompactRevision: p.Compacted, HashRevision: rev,
			}, nil
		}
		if rev > 0 &&
			rev == o.Status.UnhashedRevision { // etcd's value covers versions that are gone
			return nil, rpctypes.ErrGRPCCompacted
		}
		hash, compacted, err := o.paced().HashKV(rev)
		if err != nil {
			return nil, err
		}
		if rev <= 0 {
			rev = o.View.Revision()
		}
		return &pb.HashKVResponse{
			Header: newHeader(o.Status, o.View.Revision()), Hash: hash, CompactRevision: compacted, HashRevision: rev,
		}, nil
	},
}

// MoveLeader transfers leadership (Maintenance.MoveLeader). Only the leader serves it. As in etcd,
// the response has no header.
var MoveLeader = Unary[*pb.MoveLeaderRequest, *pb.MoveLeaderResponse]{
	Method:      pb.Maintenance_MoveLeader_FullMethodName,
	HasPriority: alwaysPriority[*pb.MoveLeaderRequest],
	scope:       adminScope[*pb.MoveLeaderRequest],
	Begin: func(_ Limits, r *pb.MoveLeaderRequest) (Step, error) {
		return Step{Need: Need{Kind: TransferLeadership, Member: port.MemberID(r.GetTargetID())}, AuthorizeEarly: true}, nil
	},
	Authorize: requireAdmin[*pb.MoveLeaderRequest],
	Finish: func(*pb.MoveLeaderRequest, Outcome) (*pb.MoveLeaderResponse, error) {
		return &pb.MoveLeaderResponse{}, nil
	},
}

// errDiskStalled refuses a Defragment, which cannot free space on a stalled disk.
var errDiskStalled = status.Error(codes.Unavailable, "detcd: disk writes on this member are stalled; "+
	"see its server log")

// Defragment makes the member release unused disk space and memory (Maintenance.Defragment). It
// responds at once, as nothing is fragmented: see node.Member.ReleaseSpace. As in etcd, the
// response has no header.
var Defragment = Unary[*pb.DefragmentRequest, *pb.DefragmentResponse]{
	Method:      pb.Maintenance_Defragment_FullMethodName,
	HasPriority: alwaysPriority[*pb.DefragmentRequest],
	scope:       adminScope[*pb.DefragmentRequest],
	Begin:       func(Limits, *pb.DefragmentRequest) (Step, error) { return Step{Need: Need{Kind: ReleaseSpace}}, nil },
	Authorize:   requireAdmin[*pb.DefragmentRequest],
	Finish: func(_ *pb.DefragmentRequest, o Outcome) (*pb.DefragmentResponse, error) {
		if o.Status.Stalled {
			return nil, errDiskStalled
		}
		return &pb.DefragmentResponse{}, nil
	},
}
