package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) endpointCommand() *cobra.Command {
	var cluster bool
	var revision int64
	health := &cobra.Command{
		Use:   "health",
		Args:  cobra.NoArgs,
		Short: "Check the health of each endpoint",
		RunE:  func(cmd *cobra.Command, _ []string) error { return a.endpointHealth(cmd, cluster) },
	}
	status := &cobra.Command{
		Use:   "status",
		Args:  cobra.NoArgs,
		Short: "Show the status of each endpoint",
		Long: "Show the status of each endpoint. A line of the simple format holds: endpoint, ID, version, storage version, db size, in use,\n" +
			"percentage not in use, quota, is leader, is learner, raft term, raft index, raft applied index, errors, downgrade target, downgrade.",
		RunE: func(cmd *cobra.Command, _ []string) error { return a.endpointStatus(cmd, cluster) },
	}
	hashKV := &cobra.Command{
		Use:   "hashkv",
		Args:  cobra.NoArgs,
		Short: "Show the hash of the key history of each endpoint",
		RunE:  func(cmd *cobra.Command, _ []string) error { return a.endpointHashKV(cmd, cluster, revision) },
	}
	hashKV.Flags().Int64Var(&revision, "rev", 0, "maximum `revision` to hash (0: latest)")
	c := parentCommand("endpoint <subcommand>", "Check the health and status of endpoints", health, status, hashKV)
	c.PersistentFlags().BoolVar(&cluster, "cluster", false,
		"use all endpoints from the cluster's member list")
	return c
}

// endpointConfigs returns one configuration per endpoint. With cluster, the endpoints come from the
// member list.
func (a *app) endpointConfigs(cluster bool) ([]*clientv3.Config, error) {
	config, err := a.config()
	if err != nil {
		return nil, err
	}
	endpoints := config.Endpoints
	if cluster {
		if endpoints, err = a.clientURLs(config); err != nil {
			return nil, failure{exitError, fmt.Errorf("failed to fetch endpoints from etcd cluster member list: %w", err)}
		}
	}
	all := make([]*clientv3.Config, len(endpoints))
	for i, e := range endpoints {
		single := *config
		single.Endpoints = []string{e}
		all[i] = &single
	}
	return all, nil
}

func (a *app) clientURLs(config *clientv3.Config) (urls []string, err error) {
	c, err := dial(config)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := a.commandContext()
	defer cancel()
	members, err := c.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range members.Members {
		urls = append(urls, m.ClientURLs...)
	}
	return urls, nil
}

func (a *app) endpointHealth(cmd *cobra.Command, cluster bool) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	configs, err := a.endpointConfigs(cluster)
	if err != nil {
		return err
	}
	progress := a.startProgress(func() string { return "checking the endpoints" })
	results := a.checkAllHealth(configs)
	progress.stop()
	unhealthy := false
	for _, h := range results {
		unhealthy = unhealthy || h.Error != ""
		if h.Error != "" && a.printer.Simple() {
			fmt.Fprintf(a.stderr, "%s is unhealthy: failed to commit proposal: %v\n", h.Endpoint, h.Error)
		}
	}
	if err := a.print(show.EndpointHealth(results)); err != nil {
		return err
	}
	if unhealthy {
		return fail(exitError, unhealthyCluster)
	}
	return nil
}

// checkAllHealth checks the endpoints concurrently. Results are in order of arrival, as in etcdctl.
func (a *app) checkAllHealth(configs []*clientv3.Config) (all []show.Health) {
	results := make(chan show.Health, len(configs))
	var wg sync.WaitGroup
	for _, c := range configs {
		wg.Go(func() { results <- a.checkHealth(c) })
	}
	wg.Wait()
	close(results)
	for h := range results {
		all = append(all, h)
	}
	return all
}

// checkHealth reads a key, which needs quorum, and lists the alarms.
func (a *app) checkHealth(config *clientv3.Config) show.Health {
	h := show.Health{Endpoint: config.Endpoints[0]}
	c, err := a.dialMember(config)
	if err != nil {
		h.Error = err.Error()
		return h
	}
	defer c.Close()
	start := time.Now()
	ctx, cancel := a.commandContext()
	defer cancel()
	_, err = c.Get(ctx, "health")
	h.Took = time.Since(start).String()
	if err != nil && !errors.Is(err, rpctypes.ErrPermissionDenied) { // a denial also proves quorum
		h.Error = err.Error()
		return h
	}
	alarms, err := c.AlarmList(ctx)
	if err != nil {
		h.Error = "Unable to fetch the alarm list"
		return h
	}
	h.Error = alarmText(alarms)
	h.Healthy = h.Error == ""
	return h
}

func alarmText(r *clientv3.AlarmResponse) string {
	if len(r.Alarms) == 0 {
		return ""
	}
	text := "Active Alarm(s): "
	for _, alarm := range r.Alarms {
		switch alarm.Alarm {
		case pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT:
			text += alarm.Alarm.String() + " "
		default:
			text += "UNKNOWN "
		}
	}
	return text
}

func (a *app) endpointStatus(cmd *cobra.Command, cluster bool) error {
	var statuses []show.Status
	var notes string
	var timedOut []string
	err := a.forEachEndpoint(cmd, cluster, "status", func(ctx context.Context, c *clientv3.Client, endpoint string) error {
		r, err := c.Status(ctx, endpoint)
		if err == nil {
			statuses = append(statuses, show.Status{Endpoint: endpoint, Status: (*pb.StatusResponse)(r)})
			notes += versionNote(endpoint, a.notesActivity(ctx, c).GetDetails())
		} else if isTimeout(err) {
			timedOut = append(timedOut, endpoint)
		}
		return err
	})
	var endpointErr endpointError
	if err != nil && !errors.As(err, &endpointErr) {
		return err
	}
	if printErr := a.print(show.EndpointStatus(statuses)); printErr != nil {
		return printErr
	}
	fmt.Fprint(a.stderr, notes)
	if err != nil {
		a.showStarting(timedOut)
		return failure{code: exitError} // already reported
	}
	return nil
}

func (a *app) endpointHashKV(cmd *cobra.Command, cluster bool, revision int64) error {
	var hashes []show.HashKV
	err := a.forEachEndpoint(cmd, cluster, "hash", func(ctx context.Context, c *clientv3.Client, endpoint string) error {
		r, err := c.HashKV(ctx, endpoint, revision)
		if err == nil {
			hashes = append(hashes, show.HashKV{Endpoint: endpoint, HashKV: (*pb.HashKVResponse)(r)})
		}
		return err
	})
	var endpointErr endpointError
	if err != nil && !errors.As(err, &endpointErr) {
		return err
	}
	if printErr := a.print(show.EndpointHashKV(hashes)); printErr != nil {
		return printErr
	}
	return orFailure(err, exitError)
}

// endpointError is the error of the last endpoint that failed. Others may have succeeded.
type endpointError struct{ error }

func (e endpointError) Unwrap() error { return e.error }

// forEachEndpoint queries the endpoints in sequence, and reports failures on stderr.
func (a *app) forEachEndpoint(cmd *cobra.Command, cluster bool, resultName string, query func(context.Context, *clientv3.Client, string) error) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	configs, err := a.endpointConfigs(cluster)
	if err != nil {
		return err
	}
	report := func(endpoint string, why error) {
		fmt.Fprintf(a.stderr, "Failed to get the %s of endpoint %s (%v)\n",
			resultName, endpoint, why)
		err = endpointError{why}
	}
	for _, config := range configs {
		endpoint := config.Endpoints[0]
		c, dialErr := a.dialMember(config)
		if errors.Is(dialErr, errPlainURL) {
			report(endpoint, dialErr)
			continue
		}
		if dialErr != nil {
			return dialErr
		}
		ctx, cancel := a.commandContext()
		progress := a.startProgress(func() string { return "waiting for " + endpoint })
		queryErr := query(ctx, c, endpoint)
		progress.stop()
		cancel()
		c.Close()
		if queryErr != nil {
			report(endpoint, queryErr)
		}
	}
	return err
}
