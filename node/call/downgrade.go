package call

import (
	"github.com/coreos/go-semver/semver"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
)

// Downgrade asks whether the cluster can go back by one minor version, says that it is to, or ends that (Maintenance.Downgrade). The answers are etcd's. While a downgrade is
// enabled, the cluster's format version is not raised: members can step back to a build that reads what there is by now.
var Downgrade = Unary[*pb.DowngradeRequest, *pb.DowngradeResponse]{
	Method: pb.Maintenance_Downgrade_FullMethodName,
	scope:  adminScope[*pb.DowngradeRequest],
	Begin: func(l Limits, r *pb.DowngradeRequest) (Step, error) {
		set := &membershippb.DowngradeInfoSetRequest{}
		switch r.GetAction() {
		case pb.DowngradeRequest_CANCEL:
			return propose(l, &pb.InternalRaftRequest{DowngradeInfoSet: set})
		case pb.DowngradeRequest_VALIDATE, pb.DowngradeRequest_ENABLE:
		default:
			return Step{}, status.Error(codes.Unknown, "etcdserver: unknown method")
		}
		target, err := parseDowngradeTarget(r.GetVersion())
		if err != nil {
			return Step{}, err
		}
		if r.GetAction() == pb.DowngradeRequest_VALIDATE {
			return Step{Need: Need{Kind: Linearize}}, nil
		}
		set.Enabled, set.Ver = true, target
		return propose(l, &pb.InternalRaftRequest{DowngradeInfoSet: set})
	},
	May: requireAdmin[*pb.DowngradeRequest],
	Finish: func(r *pb.DowngradeRequest, o Outcome) (*pb.DowngradeResponse, error) {
		if r.GetAction() == pb.DowngradeRequest_VALIDATE {
			if o.View.Downgrade().Enabled {
				return nil, rpctypes.ErrGRPCDowngradeInProcess
			}
			return &pb.DowngradeResponse{Header: newHeader(o.Status, o.View.Revision()), Version: version.Cluster(node.ClusterVersion)}, nil
		}
		resp := o.Applied.Response.(*pb.DowngradeResponse)
		fillHeader(resp.GetHeader(), o.Status)
		resp.Version = version.Cluster(node.ClusterVersion)
		return resp, nil
	},
}

// parseDowngradeTarget reads a version such as 3.6 or 3.6.1, and wants the one before the cluster's. What follows the minor version does not count.
func parseDowngradeTarget(text string) (string, error) {
	requested, err := semver.NewVersion(text)
	if err != nil {
		requested, err = semver.NewVersion(text + ".0")
	}
	if err != nil {
		return "", rpctypes.ErrGRPCWrongDowngradeVersionFormat
	}
	current := semver.New(node.ClusterVersion)
	if requested.Major != current.Major || requested.Minor != current.Minor-1 {
		return "", rpctypes.ErrGRPCInvalidDowngradeTargetVersion
	}
	return (&semver.Version{Major: requested.Major, Minor: requested.Minor}).String(), nil
}
