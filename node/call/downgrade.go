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
		target, err := downgradeTarget(r.GetVersion())
		if err != nil {
			return Step{}, err
		}
		if r.GetAction() == pb.DowngradeRequest_VALIDATE {
			return Step{Need: Need{Kind: Linearize}}, nil
		}
		set.Enabled, set.Ver = true, target
		return propose(l, &pb.InternalRaftRequest{DowngradeInfoSet: set})
	},
	May: admin[*pb.DowngradeRequest],
	Finish: func(r *pb.DowngradeRequest, o Outcome) (*pb.DowngradeResponse, error) {
		if r.GetAction() == pb.DowngradeRequest_VALIDATE {
			if o.View.Downgrade().Enabled {
				return nil, rpctypes.ErrGRPCDowngradeInProcess
			}
			return &pb.DowngradeResponse{Header: header(o.Status, o.View.Revision()), Version: version.Cluster(node.ClusterVersion)}, nil
		}
		resp := o.Applied.Response.(*pb.DowngradeResponse)
		complete(resp.GetHeader(), o.Status)
		resp.Version = version.Cluster(node.ClusterVersion)
		return resp, nil
	},
}

// downgradeTarget reads a version such as 3.6 or 3.6.1, and wants the one before the cluster's. What follows the minor version does not count.
func downgradeTarget(text string) (string, error) {
	asked, err := semver.NewVersion(text)
	if err != nil {
		asked, err = semver.NewVersion(text + ".0")
	}
	if err != nil {
		return "", rpctypes.ErrGRPCWrongDowngradeVersionFormat
	}
	now := semver.New(node.ClusterVersion)
	if asked.Major != now.Major || asked.Minor != now.Minor-1 {
		return "", rpctypes.ErrGRPCInvalidDowngradeTargetVersion
	}
	return (&semver.Version{Major: asked.Major, Minor: asked.Minor}).String(), nil
}
