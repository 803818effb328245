package request

import (
	"strings"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// AskPassword reads a user's new password, with a prompt if interactive is set.
type AskPassword func(user string, interactive bool) (string, error)

func registerInteractive(fs *pflag.FlagSet, interactive *bool) {
	fs.BoolVar(interactive, "interactive", true,
		"prompt for the password instead of reading it from stdin")
}

// UserAdd holds the flags of user add.
type UserAdd struct {
	interactive, noPassword bool
	password                string
}

// Register adds the flags to a set.
func (a *UserAdd) Register(fs *pflag.FlagSet) {
	registerInteractive(fs, &a.interactive)
	fs.StringVar(&a.password, "new-user-password", "", "the new user's password")
	fs.BoolVar(&a.noPassword, "no-password", false,
		"create a user without a password, for authentication by certificate CN")
}

// Request returns the add request. It calls prompt if a password is needed but not given.
func (a *UserAdd) Request(args []string, prompt AskPassword) (*pb.AuthUserAddRequest, error) {
	if err := checkArgCount(args, 1, "user add command requires user name as its argument"); err != nil {
		return nil, err
	}
	if err := Exclusive(a.noPassword, "no-password", a.password != "", "new-user-password"); err != nil {
		return nil, err
	}
	r := &pb.AuthUserAddRequest{Name: args[0], Options: &authpb.UserAddOptions{NoPassword: a.noPassword}}
	switch name, password, found := strings.Cut(args[0], ":"); {
	case a.noPassword:
	case a.password != "":
		r.Password = a.password
	case found && name == "":
		return nil, badArgs("empty user name is not allowed")
	case found:
		r.Name = name
		r.Password = password
	default:
		entered, err := prompt(name, a.interactive)
		if err != nil {
			return nil, err
		}
		r.Password = entered
	}
	return r, nil
}

// UserPassword holds the flags of user passwd.
type UserPassword struct{ interactive bool }

// Register adds the flags to a set.
func (p *UserPassword) Register(fs *pflag.FlagSet) { registerInteractive(fs, &p.interactive) }

// Request parses the user name, and calls prompt for the password.
func (p *UserPassword) Request(args []string, prompt AskPassword) (*pb.AuthUserChangePasswordRequest, error) {
	if err := checkArgCount(args, 1, "user passwd command requires user name as its argument"); err != nil {
		return nil, err
	}
	password, err := prompt(args[0], p.interactive)
	if err != nil {
		return nil, err
	}
	return &pb.AuthUserChangePasswordRequest{Name: args[0], Password: password}, nil
}

// UserGet holds the flags of user get.
type UserGet struct {
	// Detail also shows the roles' permissions.
	Detail bool
}

// Register adds the flags to a set.
func (g *UserGet) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&g.Detail, "detail", false, "also show the roles' permissions")
}

// Request parses the user name.
func (g *UserGet) Request(args []string) (*pb.AuthUserGetRequest, error) {
	if err := checkArgCount(args, 1, "user get command requires user name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserGetRequest{Name: args[0]}, nil
}

// UserDelete parses the arguments of user delete.
func UserDelete(args []string) (*pb.AuthUserDeleteRequest, error) {
	if err := checkArgCount(args, 1, "user delete command requires user name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserDeleteRequest{Name: args[0]}, nil
}

// UserList parses the arguments of user list.
func UserList(args []string) (*pb.AuthUserListRequest, error) {
	return &pb.AuthUserListRequest{}, checkArgCount(args, 0, "user list command requires no arguments")
}

// UserGrantRole parses the arguments of user grant-role.
func UserGrantRole(args []string) (*pb.AuthUserGrantRoleRequest, error) {
	if err := checkArgCount(args, 2, "user grant command requires user name and role name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserGrantRoleRequest{User: args[0], Role: args[1]}, nil
}

// UserRevokeRole parses the arguments of user revoke-role.
func UserRevokeRole(args []string) (*pb.AuthUserRevokeRoleRequest, error) {
	if err := checkArgCount(args, 2, "user revoke-role requires user name and role name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserRevokeRoleRequest{Name: args[0], Role: args[1]}, nil
}

// AuthEnable parses the arguments of auth enable.
func AuthEnable(args []string) (*pb.AuthEnableRequest, error) {
	return &pb.AuthEnableRequest{}, checkArgCount(args, 0, "auth enable command does not accept any arguments")
}

// AuthDisable parses the arguments of auth disable.
func AuthDisable(args []string) (*pb.AuthDisableRequest, error) {
	return &pb.AuthDisableRequest{}, checkArgCount(args, 0, "auth disable command does not accept any arguments")
}

// AuthStatus parses the arguments of auth status.
func AuthStatus(args []string) (*pb.AuthStatusRequest, error) {
	return &pb.AuthStatusRequest{}, checkArgCount(args, 0, "auth status command does not accept any arguments")
}
