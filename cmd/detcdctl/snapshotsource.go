package main

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/node/inspectpb"
)

// currentMember returns the configuration of the first endpoint to confirm that it has all
// acknowledged writes. A partitioned member would save an old state, and report success.
func (a *app) currentMember(configs []*clientv3.Config) (*clientv3.Config, error) {
	// The time includes connecting and logging in, for which a job may allow more.
	timeout := max(a.global.commandTimeout, a.global.dialTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	type result struct {
		config  *clientv3.Config
		learner bool
		err     error
	}
	results := make(chan result, len(configs))
	for _, config := range configs {
		go func() {
			learner, err := confirmCurrent(ctx, *config)
			results <- result{config, learner, err}
		}()
	}
	var learner *clientv3.Config
	var failures error
	for range configs {
		switch r := <-results; {
		case errors.Is(r.err, rpctypes.ErrUserEmpty), errors.Is(r.err, rpctypes.ErrAuthFailed):
			return nil, r.err
		case r.err != nil:
			failures = errors.Join(failures, fmt.Errorf("%s: %w", r.config.Endpoints[0], r.err))
		case r.learner:
			learner = r.config
		default:
			return r.config, nil
		}
	}
	if learner != nil {
		return learner, nil
	}
	return nil, fmt.Errorf("no endpoint confirms that it is current. To save a member's state "+
		"anyway, as after quorum loss, give its endpoint and --consistency=s\n%w", failures)
}

// confirmCurrent makes a linearizable read. A learner refuses that. detcd's learners make their own
// before a snapshot, provided that they have a leader; etcd's do not, so they cannot confirm.
func confirmCurrent(ctx context.Context, config clientv3.Config) (learner bool, err error) {
	config.Context = ctx
	config.Logger = zap.NewNop() // the caller reports failures
	c, err := clientv3.New(config)
	if err != nil {
		return false, err
	}
	defer c.Close()
	_, err = c.Get(ctx, "health")
	if err == nil || errors.Is(err, rpctypes.ErrPermissionDenied) { // a denial also proves quorum
		return false, nil
	}
	if !errors.Is(err, rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)) {
		return false, err
	}
	conn := c.ActiveConnection()
	_, detcdErr := inspectpb.NewShadowClient(conn).Status(ctx, &inspectpb.ShadowStatusRequest{})
	if detcdErr != nil && !errors.Is(rpctypes.Error(detcdErr), rpctypes.ErrPermissionDenied) {
		return true, err
	}
	status, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err == nil && status.GetLeader() == 0 {
		err = rpctypes.ErrNoLeader
	}
	return true, err
}
