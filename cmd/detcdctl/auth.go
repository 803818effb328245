package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) authCommand() *cobra.Command {
	return parentCommand("auth <subcommand>", "Manage authentication",
		actionCommand(a, "enable", "Enable authentication", request.AuthEnable,
			func(ctx context.Context, c *clientv3.Client, _ *pb.AuthEnableRequest) (string, error) {
				return "Authentication Enabled", enableAuth(ctx, c)
			}),
		actionCommand(a, "disable", "Disable authentication", request.AuthDisable,
			func(ctx context.Context, c *clientv3.Client, _ *pb.AuthDisableRequest) (string, error) {
				_, err := c.AuthDisable(ctx)
				return "Authentication Disabled", err
			}),
		requestCommand(a, "status", "Show whether authentication is enabled", request.AuthStatus,
			func(ctx context.Context, c *clientv3.Client, _ *pb.AuthStatusRequest) (show.Printable, error) {
				response, err := c.AuthStatus(ctx)
				return show.AuthStatus((*pb.AuthStatusResponse)(response)), err
			}))
}

// enableAuth enables authentication. If necessary, it creates the root role and grants it to root.
func enableAuth(ctx context.Context, c *clientv3.Client) error {
	_, err := c.AuthEnable(ctx)
	if !errors.Is(err, rpctypes.ErrRootRoleNotExist) {
		return err
	}
	if _, err := c.RoleAdd(ctx, "root"); err != nil {
		return err
	}
	if _, err := c.UserGrantRole(ctx, "root", "root"); err != nil {
		return err
	}
	_, err = c.AuthEnable(ctx)
	return err
}
