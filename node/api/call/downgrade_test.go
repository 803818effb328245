package call

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// The answers are those that stock etcd 3.7.3 gave.
func TestDowngrade_Targets(t *testing.T) {
	for text, want := range map[string]error{
		"3.6": nil, "3.6.0": nil, "3.6.5": nil,
		"3.5": rpctypes.ErrGRPCInvalidDowngradeTargetVersion, "3.7": rpctypes.ErrGRPCInvalidDowngradeTargetVersion,
		"3.8.0": rpctypes.ErrGRPCInvalidDowngradeTargetVersion, "2.6": rpctypes.ErrGRPCInvalidDowngradeTargetVersion,
		"": rpctypes.ErrGRPCWrongDowngradeVersionFormat, "older": rpctypes.ErrGRPCWrongDowngradeVersionFormat, "3": rpctypes.ErrGRPCWrongDowngradeVersionFormat,
	} {
		for _, action := range []pb.DowngradeRequest_DowngradeAction{pb.DowngradeRequest_VALIDATE, pb.DowngradeRequest_ENABLE} {
			step, err := Downgrade.Begin(DefaultLimits(), &pb.DowngradeRequest{Action: action, Version: text})
			if err != want {
				t.Errorf("%v %q: %v, want %v", action, text, err, want)
			}
			if set := step.Request.GetDowngradeInfoSet(); err == nil && action == pb.DowngradeRequest_ENABLE && (!set.GetEnabled() || set.GetVer() != "3.6.0") {
				t.Errorf("%q is proposed as %v", text, set)
			}
		}
	}
	if step, err := Downgrade.Begin(DefaultLimits(), &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}); err != nil || step.Request.GetDowngradeInfoSet().GetEnabled() {
		t.Errorf("cancel: %v, %v", step, err)
	}
}
