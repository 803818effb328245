package request

import (
	"strconv"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Compaction holds the flags of compaction.
type Compaction struct{ physical bool }

// Register adds the flags to a set.
func (c *Compaction) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&c.physical, "physical", false, "wait until old revisions are physically removed")
}

// Request parses the revision to compact to.
func (c *Compaction) Request(args []string) (*pb.CompactionRequest, error) {
	if err := checkArgCount(args, 1, "compaction command needs 1 argument"); err != nil {
		return nil, err
	}
	revision, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return nil, &Error{Failed, err}
	}
	return &pb.CompactionRequest{Revision: revision, Physical: c.physical}, nil
}

// AlarmList returns a request for all alarms.
func AlarmList(args []string) (*pb.AlarmRequest, error) {
	return &pb.AlarmRequest{Action: pb.AlarmRequest_GET}, checkArgCount(args, 0, "alarm list command accepts no arguments")
}

// AlarmDisarm returns a request to clear alarms. The API clears one at a time, so the caller must
// send it for each alarm that AlarmList finds.
func AlarmDisarm(args []string) (*pb.AlarmRequest, error) {
	return &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, checkArgCount(args, 0, "alarm disarm command accepts no arguments")
}

// MoveLeader parses the arguments of move-leader.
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

// DowngradeValidate parses the arguments of downgrade validate.
func DowngradeValidate(args []string) (*pb.DowngradeRequest, error) {
	return downgrade(pb.DowngradeRequest_VALIDATE, args)
}

// DowngradeEnable parses the arguments of downgrade enable.
func DowngradeEnable(args []string) (*pb.DowngradeRequest, error) {
	return downgrade(pb.DowngradeRequest_ENABLE, args)
}

// DowngradeCancel returns a request to cancel a downgrade.
func DowngradeCancel(args []string) (*pb.DowngradeRequest, error) {
	return &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL},
		checkArgCount(args, 0, "downgrade cancel command accepts no arguments")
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
