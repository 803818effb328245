package call

import (
	"net/url"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine/logentry"
)

// MemberList lists the cluster's members (Cluster.MemberList).
var MemberList = Unary[*pb.MemberListRequest, *pb.MemberListResponse]{
	Method:      pb.Cluster_MemberList_FullMethodName,
	HasPriority: alwaysPriority[*pb.MemberListRequest],
	scope:       statusScope[*pb.MemberListRequest],
	IsBrief:     alwaysBrief[*pb.MemberListRequest],
	Begin: func(_ Limits, r *pb.MemberListRequest) (Step, error) {
		return Step{Need: Need{Kind: readKind(!r.GetLinearizable())}}, nil
	},
	Authorize: requireUser[*pb.MemberListRequest],
	Finish: func(_ *pb.MemberListRequest, o Outcome) (*pb.MemberListResponse, error) {
		return &pb.MemberListResponse{Header: newHeader(o.Status, 0), Members: o.View.PBMembers()}, nil
	},
}

// MemberAdd adds a voter or a learner (Cluster.MemberAdd). The member participates once it is
// started.
var MemberAdd = Unary[*pb.MemberAddRequest, *pb.MemberAddResponse]{
	Method: pb.Cluster_MemberAdd_FullMethodName, HasPriority: alwaysPriority[*pb.MemberAddRequest],
	scope: adminScope[*pb.MemberAddRequest],
	Begin: func(l Limits, r *pb.MemberAddRequest) (Step, error) {
		urls, err := parsePeerURLs(r.GetPeerURLs())
		if err != nil {
			return Step{}, err
		}
		c := logentry.MemberChange{Kind: logentry.AddVoter, Member: logentry.MemberInfo{PeerURLs: urls}}
		if r.GetIsLearner() {
			if l.MaxLearners <= 0 {
				return Step{}, rpctypes.ErrGRPCTooManyLearners
			}
			c.Kind = logentry.AddLearner
			c.LearnersMax = uint64(l.MaxLearners)
		}
		return proposeMemberChange(c)
	},
	Finish: func(_ *pb.MemberAddRequest, o Outcome) (*pb.MemberAddResponse, error) {
		resp := o.Applied.Response.(*pb.MemberAddResponse)
		resp.Header = newHeader(o.Status, 0)
		return resp, nil
	},
}

// MemberRemove removes a member permanently (Cluster.MemberRemove).
var MemberRemove = Unary[*pb.MemberRemoveRequest, *pb.MemberRemoveResponse]{
	Method:      pb.Cluster_MemberRemove_FullMethodName,
	HasPriority: alwaysPriority[*pb.MemberRemoveRequest],
	scope:       adminScope[*pb.MemberRemoveRequest],
	Begin: func(_ Limits, r *pb.MemberRemoveRequest) (Step, error) {
		return proposeMemberChange(logentry.MemberChange{Kind: logentry.Remove, Member: logentry.MemberInfo{ID: r.GetID()}})
	},
	Finish: func(_ *pb.MemberRemoveRequest, o Outcome) (*pb.MemberRemoveResponse, error) {
		resp := o.Applied.Response.(*pb.MemberRemoveResponse)
		resp.Header = newHeader(o.Status, 0)
		return resp, nil
	},
}

// MemberUpdate changes only a member's peer URLs (Cluster.MemberUpdate). It validates them; etcd
// accepts any text, which leaves the member unreachable.
var MemberUpdate = Unary[*pb.MemberUpdateRequest, *pb.MemberUpdateResponse]{
	Method:      pb.Cluster_MemberUpdate_FullMethodName,
	HasPriority: alwaysPriority[*pb.MemberUpdateRequest],
	scope:       adminScope[*pb.MemberUpdateRequest],
	Begin: func(_ Limits, r *pb.MemberUpdateRequest) (Step, error) {
		urls, err := parsePeerURLs(r.GetPeerURLs())
		if err != nil {
			return Step{}, err
		}
		return proposeMemberChange(logentry.MemberChange{Kind: logentry.UpdatePeerURLs, Member: logentry.MemberInfo{ID: r.GetID(), PeerURLs: urls}})
	},
	Finish: func(_ *pb.MemberUpdateRequest, o Outcome) (*pb.MemberUpdateResponse, error) {
		resp := o.Applied.Response.(*pb.MemberUpdateResponse)
		resp.Header = newHeader(o.Status, 0)
		return resp, nil
	},
}

// MemberPromote promotes a learner that has caught up with the leader (Cluster.MemberPromote).
var MemberPromote = Unary[*pb.MemberPromoteRequest, *pb.MemberPromoteResponse]{
	Method: pb.Cluster_MemberPromote_FullMethodName, HasPriority: alwaysPriority[*pb.MemberPromoteRequest],
	scope: adminScope[*pb.MemberPromoteRequest],
	Begin: func(_ Limits, r *pb.MemberPromoteRequest) (Step, error) {
		return proposeMemberChange(logentry.MemberChange{Kind: logentry.Promote, Member: logentry.MemberInfo{ID: r.GetID()}})
	},
	Finish: func(_ *pb.MemberPromoteRequest, o Outcome) (*pb.MemberPromoteResponse, error) {
		resp := o.Applied.Response.(*pb.MemberPromoteResponse)
		resp.Header = newHeader(o.Status, 0)
		return resp, nil
	},
}

// proposeMemberChange returns the step for a membership change. Only a new member may lack an id,
// which is assigned later. No member has id 0.
func proposeMemberChange(c logentry.MemberChange) (Step, error) {
	if adds := c.Kind == logentry.AddVoter || c.Kind == logentry.AddLearner; !adds && c.Member.ID == 0 {
		return Step{}, rpctypes.ErrGRPCMemberNotFound
	}
	return Step{Need: Need{Kind: ChangeMembers, Change: &c}}, nil
}

// parsePeerURLs validates and sorts peer URLs. As in etcd, each must be a Unix socket, or http or
// https with a port and no path.
func parsePeerURLs(rawURLs []string) ([]string, error) {
	var urls []string
	for _, raw := range rawURLs {
		u, err := url.Parse(strings.TrimSpace(raw))
		if err != nil {
			return nil, rpctypes.ErrGRPCMemberBadURLs
		}
		unix := u.Scheme == "unix" || u.Scheme == "unixs"
		if !unix && (u.Scheme != "http" && u.Scheme != "https" || u.Port() == "" || u.Path != "") {
			return nil, rpctypes.ErrGRPCMemberBadURLs
		}
		urls = append(urls, u.String())
	}
	if len(urls) == 0 {
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	slices.Sort(urls)
	return slices.Compact(urls), nil
}
