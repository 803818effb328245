package main

import (
	"context"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) leaseCommand() *cobra.Command {
	return parentCommand("lease <subcommand>", "Manage leases",
		requestCommand(a, "grant <ttl>", "Grant a lease with a TTL in seconds",
			request.LeaseGrant, leaseGrant),
		requestCommand(a, "revoke <leaseID>", "Revoke a lease and delete its keys",
			request.LeaseRevoke, leaseRevoke),
		a.leaseTimeToLiveCommand(), a.leaseListCommand(), a.leaseKeepAliveCommand())
}

func leaseGrant(ctx context.Context, c *clientv3.Client, r *pb.LeaseGrantRequest) (show.Printable, error) {
	response, err := c.Grant(ctx, r.GetTTL())
	if err != nil {
		return show.Printable{}, fail(exitError, "failed to grant lease (%w)", err)
	}
	return show.LeaseGrant(&pb.LeaseGrantResponse{
		Header: response.ResponseHeader, ID: int64(response.ID), TTL: response.TTL, Error: response.Error,
	}), nil
}

func leaseRevoke(ctx context.Context, c *clientv3.Client, r *pb.LeaseRevokeRequest) (show.Printable, error) {
	response, err := c.Revoke(ctx, clientv3.LeaseID(r.GetID()))
	if err != nil {
		return show.Printable{}, fail(exitError, "failed to revoke lease (%w)", err)
	}
	return show.LeaseRevoke(r.GetID(), (*pb.LeaseRevokeResponse)(response)), nil
}

func (a *app) leaseTimeToLiveCommand() *cobra.Command {
	var f request.LeaseTimeToLive
	c := requestCommand(a, "timetolive <leaseID> [options]", "Show the remaining TTL of a lease", f.Request,
		func(ctx context.Context, c *clientv3.Client, r *pb.LeaseTimeToLiveRequest) (show.Printable, error) {
			var options []clientv3.LeaseOption
			if r.GetKeys() {
				options = append(options, clientv3.WithAttachedKeys())
			}
			response, err := c.TimeToLive(ctx, clientv3.LeaseID(r.GetID()), options...)
			if err != nil {
				return show.Printable{}, failure{exitBadConnection, err}
			}
			return show.LeaseTimeToLive(&pb.LeaseTimeToLiveResponse{
				Header: response.ResponseHeader, ID: int64(response.ID), TTL: response.TTL, GrantedTTL: response.GrantedTTL, Keys: response.Keys,
			}, r.GetKeys()), nil
		})
	f.Register(c.Flags())
	return c
}

func (a *app) leaseListCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Args:  cobra.NoArgs,
		Short: "List all leases",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				response, err := c.Leases(ctx)
				if err != nil {
					return show.Printable{}, failure{exitBadConnection, err}
				}
				all := &pb.LeaseLeasesResponse{Header: response.ResponseHeader}
				for _, l := range response.Leases {
					all.Leases = append(all.Leases, &pb.LeaseStatus{ID: int64(l.ID)})
				}
				return show.Leases(all), nil
			})
		},
	}
}

func (a *app) leaseKeepAliveCommand() *cobra.Command {
	var f request.LeaseKeepAlive
	c := &cobra.Command{
		Use:   "keep-alive [options] <leaseID>",
		Short: "Keep a lease alive until interrupted",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := f.Request(args)
			if err != nil {
				return err
			}
			id := clientv3.LeaseID(r.GetID())
			if !f.Once {
				return a.keepAlive(cmd, id)
			}
			return a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				response, err := c.KeepAliveOnce(ctx, id)
				if err != nil {
					return show.Printable{}, failure{exitBadConnection, err}
				}
				return showKeepAlive(response), nil
			})
		},
	}
	f.Register(c.Flags())
	return c
}

func (a *app) keepAlive(cmd *cobra.Command, id clientv3.LeaseID) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	responses, err := c.KeepAlive(context.Background(), id)
	if err != nil {
		return failure{exitBadConnection, err}
	}
	for r := range responses {
		if err := a.print(showKeepAlive(r)); err != nil {
			return err
		}
	}
	if a.printer.Simple() {
		return a.printer.Printf("lease %016x expired or revoked.\n", id)
	}
	return nil
}
