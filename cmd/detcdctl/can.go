package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

const rootRole = "root" // has all permissions

const canHelp = `Check whether a user may read or write a key or range, and show which roles grant the
permission or what is missing. The exit code is 0 if access is allowed, and 1 otherwise.

Only root can check other users. put and del with --prev-kv also need read permission.`

func (a *app) roleCanCommand() *cobra.Command {
	var f request.RoleCan
	c := &cobra.Command{
		Use:   "can [options] <user name> <read|write> <key> [endkey]",
		Short: "Explain whether a user may read or write a key or range",
		Long:  canHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			user, p, err := f.Permission(args)
			if err != nil {
				return err
			}
			q := accessQuery{user, p.GetPermType(), newKeyRange(string(p.GetKey()), string(p.GetRangeEnd()))}
			if q.keys.empty() {
				return badArgs("the range from %q to %q is empty", p.GetKey(), p.GetRangeEnd())
			}
			return a.roleCan(cmd, q)
		},
	}
	f.Register(c.Flags())
	return c
}

func (a *app) roleCan(cmd *cobra.Command, q accessQuery) error {
	var answer show.Can
	err := a.call(cmd, func(ctx context.Context, c *clientv3.Client) (show.Printable, error) {
		var err error
		answer, err = q.evaluate(ctx, c)
		// Skip this for a check of the caller, as users can see only their own roles.
		if err == nil && !answer.Allowed && a.userName() != q.user {
			answer.OtherRoles = q.otherRoles(ctx, c, answer.Missing)
		}
		return show.RoleCan(answer), err
	})
	if err != nil || answer.Allowed {
		return err
	}
	if a.terminal {
		role := append(answer.OtherRoles, "ROLE")[0]
		fmt.Fprintf(a.stderr,
			"Grant a role with `%s user grant-role %s`, or extend one with `%s role "+
				"grant-permission ROLE %s KEY`.\n",
			a.name, pastedArgs(q.user, role), a.name, answer.Permission)
	}
	return failure{code: exitError} // already reported
}

// An accessQuery is a check whether a user may read or write an entire range.
type accessQuery struct {
	user     string
	permType authpb.Permission_Type
	keys     keyRange
}

// evaluate checks the user's roles as the server would with authentication enabled.
func (q accessQuery) evaluate(ctx context.Context, c *clientv3.Client) (show.Can, error) {
	answer := show.Can{User: q.user, Permission: strings.ToLower(q.permType.String()), Keys: q.keys.permission()}
	user, err := c.UserGet(ctx, q.user)
	if err != nil {
		return answer, err
	}
	var granted []keyRange
	for _, role := range user.Roles {
		permissions, err := q.permissions(ctx, c, role)
		if err != nil {
			return answer, err
		}
		granted = append(granted, permissions...)
		for _, p := range permissions {
			answer.Grants = append(answer.Grants, show.Grant{Role: role, Keys: p.permission()})
		}
	}
	missing := q.keys.subtract(granted)
	for _, m := range missing {
		answer.Missing = append(answer.Missing, m.permission())
	}
	answer.Allowed = len(missing) == 0
	status, err := c.AuthStatus(ctx)
	answer.AuthOff = err == nil && !(*pb.AuthStatusResponse)(status).GetEnabled()
	return answer, nil
}

// permissions returns the role's ranges that overlap the query and have its permission type.
func (q accessQuery) permissions(ctx context.Context, c *clientv3.Client, role string) (found []keyRange, err error) {
	if role == rootRole {
		return []keyRange{{}}, nil
	}
	r, err := c.RoleGet(ctx, role)
	if err != nil {
		return nil, err
	}
	for _, p := range r.Perm {
		keys := newKeyRange(string(p.GetKey()), string(p.GetRangeEnd()))
		if permits(p, q.permType) && keys.overlaps(q.keys) {
			found = append(found, keys)
		}
	}
	return found, nil
}

// otherRoles returns the roles that grant all of missing. Only root may list roles; other users get
// none.
func (q accessQuery) otherRoles(ctx context.Context, c *clientv3.Client, missing []show.Keys) (names []string) {
	all, err := c.RoleList(ctx)
	if err != nil {
		return nil
	}
	for _, role := range all.Roles {
		if role == rootRole {
			continue
		}
		permissions, err := q.permissions(ctx, c, role)
		lacks := func(m show.Keys) bool {
			return len(newKeyRange(string(m.Key), string(m.RangeEnd)).subtract(permissions)) > 0
		}
		if err == nil && !slices.ContainsFunc(missing, lacks) {
			names = append(names, role)
		}
	}
	return names
}
