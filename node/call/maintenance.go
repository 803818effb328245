package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/port"
)

// Alarm lists, raises or ends alarms (Maintenance.Alarm). It goes through the log, also to list, as in etcd: `etcdctl endpoint health`
// takes it for a proof that proposals work.
var Alarm = Unary[*pb.AlarmRequest, *pb.AlarmResponse]{
	Method: pb.Maintenance_Alarm_FullMethodName, Mends: alwaysPriority[*pb.AlarmRequest],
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

// Hash is the hash of the whole replicated state as this member knows it (Maintenance.Hash). It is comparable between members of this
// software only.
var Hash = Unary[*pb.HashRequest, *pb.HashResponse]{
	Method: pb.Maintenance_Hash_FullMethodName,
	scope:  adminScope[*pb.HashRequest],
	Begin:  func(Limits, *pb.HashRequest) (Step, error) { return Step{Need: Need{Kind: Work}}, nil },
	May:    requireAdmin[*pb.HashRequest],
	Finish: func(_ *pb.HashRequest, o Outcome) (*pb.HashResponse, error) {
		h := o.View.StateHash()
		return &pb.HashResponse{Header: newHeader(o.Status, o.View.Revision()), Hash: uint32(h) ^ uint32(h>>32)}, nil
	},
}

// HashKV is etcd's hash of the keys and their history up to a revision, 0 for the newest that this member has (Maintenance.HashKV). It is equal on
// members with the same history and compacted revision, stock etcd's included. Of the last ten revisions to which the history was compacted the member remembers the hash that they had
// before (node.PointHash), as etcd does. Else Finish visits all that is stored: run it off the member.
var HashKV = Unary[*pb.HashKVRequest, *pb.HashKVResponse]{
	Method: pb.Maintenance_HashKV_FullMethodName,
	scope:  adminScope[*pb.HashKVRequest],
	Begin:  func(Limits, *pb.HashKVRequest) (Step, error) { return Step{Need: Need{Kind: Work}}, nil },
	May:    requireAdmin[*pb.HashKVRequest],
	Finish: func(r *pb.HashKVRequest, o Outcome) (*pb.HashKVResponse, error) {
		rev := r.GetRevision()
		if p, known := o.Status.PointHash(rev); known && p.Compacted <= o.View.CompactRevision() {
			return &pb.HashKVResponse{
				Header: newHeader(o.Status, o.View.Revision()), Hash: p.Hash, CompactRevision: p.Compacted, HashRevision: rev,
			}, nil
		}
		hash, compacted, err := o.View.HashKV(rev)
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

// MoveLeader has a chosen member lead (Maintenance.MoveLeader). Only the leader is asked for it. As etcd's, the answer has no header.
var MoveLeader = Unary[*pb.MoveLeaderRequest, *pb.MoveLeaderResponse]{
	Method: pb.Maintenance_MoveLeader_FullMethodName, Mends: alwaysPriority[*pb.MoveLeaderRequest],
	scope: adminScope[*pb.MoveLeaderRequest],
	Begin: func(_ Limits, r *pb.MoveLeaderRequest) (Step, error) {
		return Step{Need: Need{Kind: HandOver, Member: port.MemberID(r.GetTargetID())}, Judged: true}, nil
	},
	May: requireAdmin[*pb.MoveLeaderRequest],
	Finish: func(*pb.MoveLeaderRequest, Outcome) (*pb.MoveLeaderResponse, error) {
		return &pb.MoveLeaderResponse{}, nil
	},
}

// errDiskStalled is the answer where there is no disk to give room back on.
var errDiskStalled = status.Error(codes.Unavailable, "detcd: disk writes on this member are stalled; "+
	"see its server log")

// Defragment has the member that is asked give back room on its disk and memory (Maintenance.Defragment). It answers at once, for nothing is fragmented: see node.Member.Tidy. As etcd's,
// the answer has no header.
var Defragment = Unary[*pb.DefragmentRequest, *pb.DefragmentResponse]{
	Method: pb.Maintenance_Defragment_FullMethodName, Mends: alwaysPriority[*pb.DefragmentRequest],
	scope: adminScope[*pb.DefragmentRequest],
	Begin: func(Limits, *pb.DefragmentRequest) (Step, error) { return Step{Need: Need{Kind: Tidy}}, nil },
	May:   requireAdmin[*pb.DefragmentRequest],
	Finish: func(_ *pb.DefragmentRequest, o Outcome) (*pb.DefragmentResponse, error) {
		if o.Status.Stalled {
			return nil, errDiskStalled
		}
		return &pb.DefragmentResponse{}, nil
	},
}
