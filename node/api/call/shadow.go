package call

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ShadowStatus reports a shadow's status from local state (Shadow.Status). It therefore works
// during the initial copy, without a quorum, and without the source.
var ShadowStatus = Unary[*inspectpb.ShadowStatusRequest, *inspectpb.ShadowStatus]{
	Method:           inspectpb.Shadow_Status_FullMethodName,
	scope:            statusScope[*inspectpb.ShadowStatusRequest],
	HasPriority:      alwaysPriority[*inspectpb.ShadowStatusRequest],
	ServedByLearners: servedByLearners[*inspectpb.ShadowStatusRequest],
	Begin: func(Limits, *inspectpb.ShadowStatusRequest) (Step, error) {
		return Step{Need: Need{Kind: Work}}, nil
	},
	Authorize: requireAdmin[*inspectpb.ShadowStatusRequest],
	Finish:    shadowStatus[*inspectpb.ShadowStatusRequest],
}

// ShadowCommand proposes an operator's step of a promotion (Shadow.Command). The permission and the
// phase are checked on apply. The response describes a state that includes the command.
var ShadowCommand = Unary[*inspectpb.ShadowCommand, *inspectpb.ShadowStatus]{
	Method:      inspectpb.Shadow_Command_FullMethodName,
	scope:       adminScope[*inspectpb.ShadowCommand],
	HasPriority: alwaysPriority[*inspectpb.ShadowCommand],
	Begin: func(_ Limits, r *inspectpb.ShadowCommand) (Step, error) {
		f, err := followProposal(r)
		if err != nil {
			return Step{}, err
		}
		return Step{Need: Need{Kind: Propose, Request: f.Request()}, View: true}, nil
	},
	Finish: shadowStatus[*inspectpb.ShadowCommand],
}

// maxRevisionBump is how many revisions a forced promotion may skip. No source reaches it, and
// clients that parse numbers as floats can still distinguish consecutive revisions.
const maxRevisionBump int64 = 1e15

// followProposal returns the proposal for a command.
func followProposal(r *inspectpb.ShadowCommand) (*logentry.Follow, error) {
	deadline := r.GetDeadlineMs()
	if deadline != 0 && (deadline < 3_000 || deadline > 3_600_000) {
		return nil, status.Error(codes.InvalidArgument, "detcd: the deadline must be from 3s to 1h")
	}
	switch r.GetAction() {
	case inspectpb.ShadowCommand_PROMOTE:
		return &logentry.Follow{Kind: logentry.FollowPromote, Revision: deadline}, nil
	case inspectpb.ShadowCommand_RENEW:
		return &logentry.Follow{Kind: logentry.FollowRenew, Revision: deadline}, nil
	case inspectpb.ShadowCommand_ATTEST:
		f := &logentry.Follow{Kind: logentry.FollowAttest, Step: r.GetStep()}
		for _, id := range r.GetStoppedMembers() {
			f.Source.Members = append(f.Source.Members, logentry.SourceMember{ID: id})
		}
		return f, nil
	case inspectpb.ShadowCommand_CONFIRM:
		return &logentry.Follow{Kind: logentry.FollowConfirm, Step: r.GetStep()}, nil
	case inspectpb.ShadowCommand_ABORT:
		return &logentry.Follow{Kind: logentry.FollowAbort}, nil
	case inspectpb.ShadowCommand_FORCE:
		if bump := r.GetBumpRevision(); bump < 1 || bump > maxRevisionBump {
			return nil, status.Errorf(codes.InvalidArgument,
				"detcd: a forced promotion skips from 1 to %d revisions, not %d", maxRevisionBump, bump)
		}
		return &logentry.Follow{Kind: logentry.FollowForce, Revision: r.GetBumpRevision()}, nil
	}
	return nil, status.Error(codes.InvalidArgument,
		"detcd: the action must be PROMOTE, RENEW, ATTEST, CONFIRM, ABORT or FORCE")
}

func shadowStatus[Req any](_ Req, o Outcome) (*inspectpb.ShadowStatus, error) {
	f := o.View.Following()
	s := &inspectpb.ShadowStatus{
		Phase: f.Phase.String(), Step: f.Step, Revision: o.View.Revision(),
		EqualRevision: f.Equal, EqualUnixMs: f.EqualUnixMs,
		SourceEndpoints: f.Source.Endpoints, Forced: f.Forced,
	}
	if f.Phase >= logentry.Frozen { // before that, Final is left from a failed promotion
		s.FinalRevision = f.Final
	}
	// A promotion drops the source's URLs from the state. detcdctl needs them to detect a rollback.
	if endpoints := o.Status.Follow.Endpoints; f.Phase == logentry.Promoted && endpoints != "" {
		s.SourceEndpoints = strings.Split(endpoints, ",")
	}
	if !f.Phase.Follows() {
		return s, nil
	}
	s.Cancelled = validUTF8(f.Promotion.Cancelled)
	s.Dissent = validUTF8(f.Promotion.Dissent)
	if f.Phase.Promoting() && f.Phase != logentry.Confirmed && f.Promotion.DeadlineMs > 0 {
		s.ExpiresInMs = new(max(f.Promotion.DeadlineMs-o.Status.RenewalAge.Milliseconds(), 0))
	}
	local := o.Status.Follow
	s.SourceRevision, s.SourceProblem = local.SourceRevision, validUTF8(local.Problem)
	s.BehindMs, s.Stopped, s.Trouble = local.Behind.Milliseconds(), validUTF8(f.Stopped), validUTF8(f.LastError)
	for _, m := range f.Source.Members {
		s.SourceMembers = append(s.SourceMembers,
			&inspectpb.SourceMember{Id: m.ID, Name: m.Name, Endpoint: m.Endpoint})
	}
	for _, reason := range append(f.Obstacles(), localObstacles(&o)...) {
		s.Obstacles = append(s.Obstacles, validUTF8(reason))
	}
	return s, nil
}

// validUTF8 sanitizes text quoted from another server, as protobuf strings must be UTF-8.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "?") }

// localObstacles lists the reasons why this member would refuse writes after a promotion. A shadow
// accepts every write of its source, so nothing else reveals them.
func localObstacles(o *Outcome) (obstacles []string) {
	if size := o.View.QuotaBytes(); o.Limits.QuotaBytes > 0 && size >= o.Limits.QuotaBytes {
		obstacles = append(obstacles, fmt.Sprintf("the data takes %d bytes, and the quota of member %x is %d: "+
			"raise its --quota-backend-bytes, or compact the source",
			size, uint64(o.Status.ID), o.Limits.QuotaBytes))
	}
	if o.Status.NeedsSpaceAlarm {
		obstacles = append(obstacles, fmt.Sprintf("member %x has too little memory or disk to store more: its "+
			"log says which", uint64(o.Status.ID)))
	}
	for _, a := range o.View.Alarms() {
		remedy := "free space, and disarm the alarm"
		if a.GetAlarm() == pb.AlarmType_CORRUPT {
			remedy = "replace that member, and disarm the alarm"
		}
		obstacles = append(obstacles, fmt.Sprintf("the shadow itself has the alarm %v for member %x: %s",
			a.GetAlarm(), a.GetMemberID(), remedy))
	}
	return obstacles
}
