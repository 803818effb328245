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

// Downgrade validates, enables or cancels a downgrade by one minor version (Maintenance.Downgrade).
// The responses are etcd's. While a downgrade is enabled there is no format upgrade, so members can
// roll back to any build that reads the current format.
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
		set.Enabled = true
		set.Ver = target
		return propose(l, &pb.InternalRaftRequest{DowngradeInfoSet: set})
	},
	Authorize: requireAdmin[*pb.DowngradeRequest],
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

// parseDowngradeTarget parses a version such as 3.6 or 3.6.1, ignoring the patch level. It must be
// one minor version below the cluster's.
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
