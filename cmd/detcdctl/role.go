package main

import (
	"context"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) roleCommand() *cobra.Command {
	return parentCommand("role <subcommand>", "Manage roles",
		requestCommand(a, "add <role name>", "Add a role", request.RoleAdd,
			func(ctx context.Context, c *clientv3.Client, req *pb.AuthRoleAddRequest) (show.Printable, error) {
				r, err := c.RoleAdd(ctx, req.GetName())
				return show.RoleAdd(req.GetName(), (*pb.AuthRoleAddResponse)(r)), err
			}),
		requestCommand(a, "delete <role name>", "Delete a role", request.RoleDelete,
			func(ctx context.Context, c *clientv3.Client, req *pb.AuthRoleDeleteRequest) (show.Printable, error) {
				r, err := c.RoleDelete(ctx, req.GetRole())
				return show.RoleDelete(req.GetRole(), (*pb.AuthRoleDeleteResponse)(r)), err
			}),
		requestCommand(a, "get <role name>", "Show a role's permissions", request.RoleGet,
			func(ctx context.Context, c *clientv3.Client, req *pb.AuthRoleGetRequest) (show.Printable, error) {
				r, err := c.RoleGet(ctx, req.GetRole())
				return show.RoleGet(req.GetRole(), (*pb.AuthRoleGetResponse)(r)), err
			}),
		requestCommand(a, "list", "List all roles", request.RoleList,
			func(ctx context.Context, c *clientv3.Client, _ *pb.AuthRoleListRequest) (show.Printable, error) {
				r, err := c.RoleList(ctx)
				return show.RoleList((*pb.AuthRoleListResponse)(r)), err
			}),
		a.roleGrantCommand(), a.roleRevokeCommand(), a.roleCanCommand())
}

func (a *app) roleGrantCommand() *cobra.Command {
	var f request.RoleGrant
	c := requestCommand(a, "grant-permission [options] <role name> <permission type> <key> [endkey]",
		"Grant a role read, write or readwrite permission on a key or range", f.Request,
		func(ctx context.Context, c *clientv3.Client, req *pb.AuthRoleGrantPermissionRequest) (show.Printable, error) {
			p := req.GetPerm()
			r, err := c.RoleGrantPermission(ctx, req.GetName(),
				string(p.GetKey()), string(p.GetRangeEnd()), clientv3.PermissionType(p.GetPermType()))
			return show.RoleGrantPermission(req.GetName(), (*pb.AuthRoleGrantPermissionResponse)(r)), err
		})
	f.Register(c.Flags())
	return c
}

func (a *app) roleRevokeCommand() *cobra.Command {
	var f request.RoleRevoke
	c := &cobra.Command{
		Use:   "revoke-permission <role name> <key> [endkey]",
		Short: "Revoke a role's permission on a key or range",
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := f.Request(args)
			if err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
				keyArg, end := args[1], string(req.GetRangeEnd())
				r, err := c.RoleRevokePermission(ctx, req.GetRole(), string(req.GetKey()), end)
				revoked := (*pb.AuthRoleRevokePermissionResponse)(r)
				return show.RoleRevokePermission(req.GetRole(), keyArg, end, revoked), err
			})
		},
	}
	f.Register(c.Flags())
	return c
}
