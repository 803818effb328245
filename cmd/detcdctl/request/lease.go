package request

import (
	"strconv"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// LeaseGrant parses the arguments of lease grant.
func LeaseGrant(args []string) (*pb.LeaseGrantRequest, error) {
	if err := checkArgCount(args, 1, "lease grant command needs TTL argument"); err != nil {
		return nil, err
	}
	ttl, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return nil, badArgs("bad TTL (%w)", err)
	}
	return &pb.LeaseGrantRequest{TTL: ttl}, nil
}

// LeaseRevoke parses the arguments of lease revoke.
func LeaseRevoke(args []string) (*pb.LeaseRevokeRequest, error) {
	id, err := leaseID(args, "lease revoke command needs 1 argument")
	if err != nil {
		return nil, err
	}
	return &pb.LeaseRevokeRequest{ID: id}, nil
}

// LeaseTimeToLive holds the flags of lease timetolive.
type LeaseTimeToLive struct{ keys bool }

// Register adds the flags to a set.
func (l *LeaseTimeToLive) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&l.keys, "keys", false, "also show the lease's keys")
}

// Request parses the lease ID.
func (l *LeaseTimeToLive) Request(args []string) (*pb.LeaseTimeToLiveRequest, error) {
	id, err := leaseID(args, "lease timetolive command needs lease ID as argument")
	if err != nil {
		return nil, err
	}
	return &pb.LeaseTimeToLiveRequest{ID: id, Keys: l.keys}, nil
}

// LeaseKeepAlive holds the flags of lease keep-alive.
type LeaseKeepAlive struct {
	// Once renews the lease a single time.
	Once bool
}

// Register adds the flags to a set.
func (a *LeaseKeepAlive) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&a.Once, "once", false, "renew the lease once and exit")
}

// Request parses the lease ID.
func (a *LeaseKeepAlive) Request(args []string) (*pb.LeaseKeepAliveRequest, error) {
	id, err := leaseID(args, "lease keep-alive command needs lease ID as argument")
	if err != nil {
		return nil, err
	}
	return &pb.LeaseKeepAliveRequest{ID: id}, nil
}

// leaseID parses a command's only argument as a hexadecimal lease ID.
func leaseID(args []string, usage string) (int64, error) {
	if err := checkArgCount(args, 1, usage); err != nil {
		return 0, err
	}
	id, err := strconv.ParseInt(args[0], 16, 64)
	if err != nil {
		return 0, badArgs("bad lease ID arg (%w), expecting ID in Hex", err)
	}
	return id, nil
}
