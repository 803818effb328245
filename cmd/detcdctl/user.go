package main

import (
	"context"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func (a *app) userCommand() *cobra.Command {
	return parentCommand("user <subcommand>", "Manage users",
		a.userAddCommand(), a.userGetCommand(), a.userPasswordCommand(),
		requestCommand(a, "delete <user name>", "Delete a user", request.UserDelete,
			func(ctx context.Context, c *clientv3.Client, req *pb.AuthUserDeleteRequest) (show.Printable, error) {
				r, err := c.UserDelete(ctx, req.GetName())
				return show.UserDelete(req.GetName(), (*pb.AuthUserDeleteResponse)(r)), err
			}),
		requestCommand(a, "list", "List all users", request.UserList,
			func(ctx context.Context, c *clientv3.Client, _ *pb.AuthUserListRequest) (show.Printable, error) {
				r, err := c.UserList(ctx)
				return show.UserList((*pb.AuthUserListResponse)(r)), err
			}),
		requestCommand(a, "grant-role <user name> <role name>", "Grant a role to a user", request.UserGrantRole,
			func(ctx context.Context, c *clientv3.Client, req *pb.AuthUserGrantRoleRequest) (show.Printable, error) {
				r, err := c.UserGrantRole(ctx, req.GetUser(), req.GetRole())
				return show.UserGrantRole(req.GetUser(), req.GetRole(), (*pb.AuthUserGrantRoleResponse)(r)), err
			}),
		requestCommand(a, "revoke-role <user name> <role name>", "Revoke a role from a user", request.UserRevokeRole,
			func(ctx context.Context, c *clientv3.Client, req *pb.AuthUserRevokeRoleRequest) (show.Printable, error) {
				r, err := c.UserRevokeRole(ctx, req.GetName(), req.GetRole())
				return show.UserRevokeRole(req.GetName(), req.GetRole(), (*pb.AuthUserRevokeRoleResponse)(r)), err
			}))
}

func (a *app) userAddCommand() *cobra.Command {
	var f request.UserAdd
	parse := func(args []string) (*pb.AuthUserAddRequest, error) {
		return f.Request(args, a.newPassword)
	}
	c := requestCommand(a, "add <user name or user:password> [options]", "Add a user", parse,
		func(ctx context.Context, c *clientv3.Client, req *pb.AuthUserAddRequest) (show.Printable, error) {
			options := (*clientv3.UserAddOptions)(req.GetOptions())
			r, err := c.UserAddWithOptions(ctx, req.GetName(), req.GetPassword(), options)
			return show.UserAdd(req.GetName(), (*pb.AuthUserAddResponse)(r)), err
		})
	f.Register(c.Flags())
	return c
}

func (a *app) userPasswordCommand() *cobra.Command {
	var f request.UserPassword
	parse := func(args []string) (*pb.AuthUserChangePasswordRequest, error) {
		return f.Request(args, a.newPassword)
	}
	c := requestCommand(a, "passwd <user name> [options]", "Change a user's password", parse,
		func(ctx context.Context, c *clientv3.Client, req *pb.AuthUserChangePasswordRequest) (show.Printable, error) {
			r, err := c.UserChangePassword(ctx, req.GetName(), req.GetPassword())
			return show.UserChangePassword((*pb.AuthUserChangePasswordResponse)(r)), err
		})
	f.Register(c.Flags())
	return c
}

func (a *app) userGetCommand() *cobra.Command {
	var f request.UserGet
	c := &cobra.Command{
		Use:   "get <user name> [options]",
		Short: "Show a user's roles",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := f.Request(args)
			if err != nil {
				return err
			}
			return a.userGet(cmd, r.GetName(), f.Detail)
		},
	}
	f.Register(c.Flags())
	return c
}

func (a *app) userGet(cmd *cobra.Command, user string, detail bool) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := a.commandContext()
	defer cancel()
	response, err := c.UserGet(ctx, user)
	if err != nil {
		return failure{exitError, err}
	}
	if !detail {
		return a.print(show.UserGet(user, (*pb.AuthUserGetResponse)(response)))
	}
	if err := a.printer.Printf("User: %s\n", user); err != nil {
		return failure{exitError, err}
	}
	for _, name := range response.Roles {
		_ = a.printer.Printf("\n")
		role, err := c.RoleGet(ctx, name)
		if err != nil {
			return failure{exitError, err}
		}
		if err := a.print(show.RoleGet(name, (*pb.AuthRoleGetResponse)(role))); err != nil {
			return err
		}
	}
	return nil
}
