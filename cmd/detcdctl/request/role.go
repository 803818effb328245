package request

import (
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// RoleAdd parses the arguments of role add.
func RoleAdd(args []string) (*pb.AuthRoleAddRequest, error) {
	if err := checkArgCount(args, 1, "role add command requires role name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthRoleAddRequest{Name: args[0]}, nil
}

// RoleDelete parses the arguments of role delete.
func RoleDelete(args []string) (*pb.AuthRoleDeleteRequest, error) {
	if err := checkArgCount(args, 1, "role delete command requires role name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthRoleDeleteRequest{Role: args[0]}, nil
}

// RoleGet parses the arguments of role get.
func RoleGet(args []string) (*pb.AuthRoleGetRequest, error) {
	if err := checkArgCount(args, 1, "role get command requires role name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthRoleGetRequest{Role: args[0]}, nil
}

// RoleList parses the arguments of role list.
func RoleList(args []string) (*pb.AuthRoleListRequest, error) {
	return &pb.AuthRoleListRequest{}, checkArgCount(args, 0, "role list command requires no arguments")
}

// RoleGrant holds the flags of role grant-permission.
type RoleGrant struct{ RangeFlags }

// Request parses the role, permission type and range.
func (g *RoleGrant) Request(args []string) (*pb.AuthRoleGrantPermissionRequest, error) {
	if len(args) < 3 {
		return nil, badArgs("role grant command requires role name, permission type, and key [endkey] as its argument")
	}
	permType, known := authpb.Permission_Type_value[strings.ToUpper(args[1])]
	if !known {
		return nil, badArgs("invalid permission type: %s", args[1])
	}
	key, end, err := g.permissionRange(args[2:])
	if err != nil {
		return nil, err
	}
	return &pb.AuthRoleGrantPermissionRequest{Name: args[0], Perm: &authpb.Permission{
		PermType: authpb.Permission_Type(permType), Key: []byte(key), RangeEnd: []byte(end),
	}}, nil
}

// RoleRevoke holds the flags of role revoke-permission.
type RoleRevoke struct{ RangeFlags }

// Request parses the role and range.
func (r *RoleRevoke) Request(args []string) (*pb.AuthRoleRevokePermissionRequest, error) {
	if len(args) < 2 {
		return nil, badArgs("role revoke-permission command requires role name and key [endkey] as its argument")
	}
	key, end, err := r.permissionRange(args[1:])
	if err != nil {
		return nil, err
	}
	return &pb.AuthRoleRevokePermissionRequest{Role: args[0], Key: []byte(key), RangeEnd: []byte(end)}, nil
}

// RoleCan holds the flags of role can, which etcdctl lacks.
type RoleCan struct{ RangeFlags }

// Permission parses the user and the permission to check.
func (c *RoleCan) Permission(args []string) (user string, p *authpb.Permission, err error) {
	if len(args) < 3 || len(args) > 4 {
		return "", nil, badArgs("role can command requires user name, read or write, and key [endkey] as its argument")
	}
	p = &authpb.Permission{}
	switch strings.ToLower(args[1]) {
	case "read":
		p.PermType = authpb.Permission_READ
	case "write":
		p.PermType = authpb.Permission_WRITE
	default:
		return "", nil, badArgs("expected read or write, got %q", args[1])
	}
	key, end, err := c.permissionRange(args[2:])
	if err != nil {
		return "", nil, err
	}
	p.Key = []byte(key)
	p.RangeEnd = []byte(end)
	return args[0], p, nil
}

// permissionRange is Range for permissions. Its error messages differ, and an empty key means the
// first key.
func (f *RangeFlags) permissionRange(args []string) (key, end string, err error) {
	if len(args) == 2 && args[0] == "" && args[1] == "" {
		args = args[:1]
	}
	switch {
	case len(args) > 1 && args[0] == "":
		return "", "", badArgs("an empty key takes no endkey: name the range's first key")
	case len(args) > 1 && f.Prefix:
		return "", "", badArgs("unexpected endkey argument with --prefix flag")
	case len(args) > 1 && f.FromKey:
		return "", "", badArgs("unexpected endkey argument with --from-key flag")
	case f.Prefix && f.FromKey:
		return "", "", badArgs("--from-key and --prefix flags are mutually exclusive")
	case args[0] == "" && !f.Prefix && !f.FromKey:
		return firstKey, "", nil
	}
	return f.parseRange(args)
}
