package call

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Version is the etcd API version that /version and Maintenance.Status report. Clients parse it.
const Version = "3.7.5"

// StorageVersion is reported where etcd reports the version of its storage schema.
const StorageVersion = "3.7.0"

// emptyStoreBytes is the reported size of an empty store. Clients divide by the size, so it is
// never zero.
const emptyStoreBytes = 4 << 10

// Status reports one member's status from its local state (Maintenance.Status). Its Errors, which
// operators and tools check, list a missing leader and each active alarm.
var Status = Unary[*pb.StatusRequest, *pb.StatusResponse]{
	Method:           pb.Maintenance_Status_FullMethodName,
	scope:            statusScope[*pb.StatusRequest],
	HasPriority:      alwaysPriority[*pb.StatusRequest],
	ServedByLearners: func(*pb.StatusRequest) bool { return true },
	Begin:            func(Limits, *pb.StatusRequest) (Step, error) { return Step{Need: Need{Kind: Work}}, nil },
	IsBrief:          alwaysBrief[*pb.StatusRequest],
	Authorize:        requireUser[*pb.StatusRequest],
	Finish: func(_ *pb.StatusRequest, o Outcome) (*pb.StatusResponse, error) {
		s := o.Status
		stored, _ := o.View.Sizes()
		resp := &pb.StatusResponse{
			Header:           newHeader(s, o.View.Revision()),
			Version:          Version,
			StorageVersion:   StorageVersion,
			DbSize:           stored + emptyStoreBytes,
			DbSizeInUse:      o.View.QuotaBytes() + emptyStoreBytes,
			Leader:           uint64(s.Leader),
			RaftIndex:        s.Committed,
			RaftTerm:         s.ShownTerm(),
			RaftAppliedIndex: s.Applied,
			IsLearner:        s.Learner,
			DbSizeQuota:      o.Limits.QuotaBytes,
			DowngradeInfo:    &pb.DowngradeInfo{Enabled: o.View.Downgrade().Enabled, TargetVersion: o.View.Downgrade().Target},
		}
		// Tools treat a member with errors as unhealthy, so report only those that etcd does.
		if s.Leader == 0 && !s.ExpectsLeader {
			resp.Errors = append(resp.Errors, rpctypes.ErrNoLeader.Error())
		}
		alarms := o.View.Alarms()
		if s.Corrupt && !slices.ContainsFunc(alarms, func(a *pb.AlarmMember) bool {
			return a.GetAlarm() == pb.AlarmType_CORRUPT && a.GetMemberID() == uint64(s.ID)
		}) {
			// The member stopped before it could apply the alarm.
			alarms = append(alarms, &pb.AlarmMember{MemberID: uint64(s.ID), Alarm: pb.AlarmType_CORRUPT})
		}
		for _, a := range alarms {
			// etcd prints the protobuf text format, with two spaces.
			resp.Errors = append(resp.Errors, fmt.Sprintf("memberID:%d  alarm:%s", a.GetMemberID(), a.GetAlarm()))
		}
		return resp, nil
	},
}
