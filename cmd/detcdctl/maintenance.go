package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) alarmCommand() *cobra.Command {
	return parentCommand("alarm <subcommand>", "Manage alarms",
		requestCommand(a, "list", "List all alarms", request.AlarmList,
			func(ctx context.Context, c *clientv3.Client, _ *pb.AlarmRequest) (show.Printable, error) {
				response, err := c.AlarmList(ctx)
				return show.Alarm((*pb.AlarmResponse)(response)), err
			}),
		requestCommand(a, "disarm", "Clear all alarms", request.AlarmDisarm,
			func(ctx context.Context, c *clientv3.Client, r *pb.AlarmRequest) (show.Printable, error) {
				all := &clientv3.AlarmMember{MemberID: r.GetMemberID(), Alarm: r.GetAlarm()}
				response, err := c.AlarmDisarm(ctx, all)
				return show.Alarm((*pb.AlarmResponse)(response)), err
			}))
}

func (a *app) defragCommand() *cobra.Command {
	var cluster bool
	c := &cobra.Command{
		Use:   "defrag",
		Args:  cobra.NoArgs,
		Short: "Release the members' unused disk space",
		RunE:  func(cmd *cobra.Command, _ []string) error { return a.defrag(cmd, cluster) },
	}
	c.Flags().BoolVar(&cluster, "cluster", false,
		"use all endpoints from the cluster's member list")
	return c
}

func (a *app) defrag(cmd *cobra.Command, cluster bool) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	configs, err := a.endpointConfigs(cluster)
	if err != nil {
		return err
	}
	failed := false
	for _, config := range configs {
		endpoint := config.Endpoints[0]
		c, err := a.dialMember(config)
		if errors.Is(err, errPlainURL) {
			fmt.Fprintf(a.stderr, "Failed to defragment etcd member[%s]. (%v)\n", endpoint, err)
			failed = true
			continue
		}
		if err != nil {
			return err
		}
		ctx, cancel := a.commandContext()
		progress := a.startProgress(func() string { return "defragmenting " + endpoint })
		start := time.Now()
		_, err = c.Defragment(ctx, endpoint)
		took := time.Since(start)
		progress.stop()
		cancel()
		c.Close()
		if err != nil {
			fmt.Fprintf(a.stderr, "Failed to defragment etcd member[%s]. took %s. (%v)\n", endpoint, took, err)
			a.printHint(err)
			failed = true
			continue
		}
		_ = a.printer.Printf("Finished defragmenting etcd member[%s]. took %s\n", endpoint, took)
	}
	if failed {
		return failure{code: exitError} // already reported
	}
	return nil
}

func (a *app) moveLeaderCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "move-leader <transferee-member-id>",
		Short: "Transfer leadership to another member",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := request.MoveLeader(args)
			if err != nil {
				return err
			}
			return a.moveLeader(cmd, r.GetTargetID())
		},
	}
}

// moveLeader sends the request to the leader, as other members reject it.
func (a *app) moveLeader(cmd *cobra.Command, transferee uint64) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	configs, err := a.endpointConfigs(false)
	if err != nil {
		return err
	}
	ctx, cancel := a.commandContext()
	defer cancel()
	var endpoints []string
	for _, config := range configs {
		endpoint := config.Endpoints[0]
		endpoints = append(endpoints, endpoint)
		c, err := dial(config)
		if err != nil {
			return err
		}
		defer c.Close()
		status, err := c.Status(ctx, endpoint)
		if err != nil {
			return failure{exitError, err}
		}
		if status.Leader != status.Header.GetMemberId() {
			continue
		}
		response, err := c.MoveLeader(ctx, transferee)
		if err != nil {
			return failure{exitError, err}
		}
		return a.print(show.MoveLeader(status.Leader, transferee, (*pb.MoveLeaderResponse)(response)))
	}
	return badArgs("no leader endpoint given at %v", endpoints)
}

func (a *app) downgradeCommand() *cobra.Command {
	command := func(use, short, name string, parse func([]string) (*pb.DowngradeRequest, error)) *cobra.Command {
		return requestCommand(a, use, short, parse, func(ctx context.Context, c *clientv3.Client, r *pb.DowngradeRequest) (show.Printable, error) {
			response, err := c.Downgrade(ctx, clientv3.DowngradeAction(r.GetAction()), r.GetVersion())
			return show.Downgrade(name, (*pb.DowngradeResponse)(response)), err
		})
	}
	return parentCommand("downgrade <TARGET_VERSION>",
		"Prepare the cluster for a rollback to an earlier version",
		command("validate <TARGET_VERSION>", "Check whether a downgrade is possible", "validate", request.DowngradeValidate),
		command("enable <TARGET_VERSION>", "Start a downgrade", "enable", request.DowngradeEnable),
		command("cancel", "Cancel the downgrade", "cancel", request.DowngradeCancel))
}
