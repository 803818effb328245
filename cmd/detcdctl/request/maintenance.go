package request

import (
	"strconv"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Compaction is the flags of compaction.
type Compaction struct{ physical bool }

// Register adds the flags to a set.
func (f *Compaction) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&f.physical, "physical", false, "wait until old revisions are physically removed")
}

// Request says up to which revision history is forgotten.
func (f *Compaction) Request(args []string) (*pb.CompactionRequest, error) {
	if err := checkArgCount(args, 1, "compaction command needs 1 argument"); err != nil {
		return nil, err
	}
	revision, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return nil, &Error{Failed, err}
	}
	return &pb.CompactionRequest{Revision: revision, Physical: f.physical}, nil
}

// AlarmList asks for all alarms.
func AlarmList(args []string) (*pb.AlarmRequest, error) {
	return &pb.AlarmRequest{Action: pb.AlarmRequest_GET}, checkArgCount(args, 0, "alarm list command accepts no arguments")
}

// AlarmDisarm ends all alarms. The API has a request for one alarm only, so whoever sends this one
// sends it for each alarm that AlarmList finds.
func AlarmDisarm(args []string) (*pb.AlarmRequest, error) {
	return &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, checkArgCount(args, 0, "alarm disarm command accepts no arguments")
}

// MoveLeader says which member is to lead.
func MoveLeader(args []string) (*pb.MoveLeaderRequest, error) {
	if err := checkArgCount(args, 1, "move-leader command needs 1 argument"); err != nil {
		return nil, err
	}
	id, err := strconv.ParseUint(args[0], 16, 64)
	if err != nil {
		return nil, &Error{BadArgs, err}
	}
	return &pb.MoveLeaderRequest{TargetID: id}, nil
}

// DowngradeValidate asks whether the cluster can go back to a version.
func DowngradeValidate(args []string) (*pb.DowngradeRequest, error) {
	return downgrade(pb.DowngradeRequest_VALIDATE, args)
}

// DowngradeEnable prepares the cluster for servers of an earlier version.
func DowngradeEnable(args []string) (*pb.DowngradeRequest, error) {
	return downgrade(pb.DowngradeRequest_ENABLE, args)
}

// DowngradeCancel ends what DowngradeEnable began. Arguments are passed over, as by etcdctl.
func DowngradeCancel([]string) (*pb.DowngradeRequest, error) {
	return &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}, nil
}

func downgrade(action pb.DowngradeRequest_DowngradeAction, args []string) (*pb.DowngradeRequest, error) {
	switch {
	case len(args) == 0:
		return nil, badArgs("TARGET_VERSION not provided")
	case len(args) > 1:
		return nil, badArgs("too many arguments")
	case args[0] == "":
		return nil, badArgs("target version not provided")
	}
	return &pb.DowngradeRequest{Action: action, Version: args[0]}, nil
}
