package request

import (
	"strings"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// AskPassword gets a new password for a user, who is asked for it if interactive is set.
type AskPassword func(user string, interactive bool) (string, error)

func registerInteractive(fs *pflag.FlagSet, interactive *bool) {
	fs.BoolVar(interactive, "interactive", true,
		"prompt for the password instead of reading it from stdin")
}

// UserAdd is the flags of user add.
type UserAdd struct {
	interactive, noPassword bool
	password                string
}

// Register adds the flags to a set.
func (f *UserAdd) Register(fs *pflag.FlagSet) {
	registerInteractive(fs, &f.interactive)
	fs.StringVar(&f.password, "new-user-password", "", "the new user's password")
	fs.BoolVar(&f.noPassword, "no-password", false,
		"create a user without a password, for authentication by certificate CN")
}

// Request says which user to make. A password that no argument has is asked for.
func (f *UserAdd) Request(args []string, prompt AskPassword) (*pb.AuthUserAddRequest, error) {
	if err := checkArgCount(args, 1, "user add command requires user name as its argument"); err != nil {
		return nil, err
	}
	r := &pb.AuthUserAddRequest{Name: args[0], Options: &authpb.UserAddOptions{NoPassword: f.noPassword}}
	switch name, password, found := strings.Cut(args[0], ":"); {
	case f.noPassword:
	case f.password != "":
		r.Password = f.password
	case found && name == "":
		return nil, badArgs("empty user name is not allowed")
	case found:
		r.Name, r.Password = name, password
	default:
		entered, err := prompt(name, f.interactive)
		if err != nil {
			return nil, err
		}
		r.Password = entered
	}
	return r, nil
}

// UserPassword is the flags of user passwd.
type UserPassword struct{ interactive bool }

// Register adds the flags to a set.
func (f *UserPassword) Register(fs *pflag.FlagSet) { registerInteractive(fs, &f.interactive) }

// Request says which user gets which password. It is always asked for.
func (f *UserPassword) Request(args []string, prompt AskPassword) (*pb.AuthUserChangePasswordRequest, error) {
	if err := checkArgCount(args, 1, "user passwd command requires user name as its argument"); err != nil {
		return nil, err
	}
	password, err := prompt(args[0], f.interactive)
	if err != nil {
		return nil, err
	}
	return &pb.AuthUserChangePasswordRequest{Name: args[0], Password: password}, nil
}

// UserGet is the flags of user get.
type UserGet struct {
	// Detail also shows what the user's roles allow.
	Detail bool
}

// Register adds the flags to a set.
func (f *UserGet) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&f.Detail, "detail", false, "also show the roles' permissions")
}

// Request says which user is asked about.
func (f *UserGet) Request(args []string) (*pb.AuthUserGetRequest, error) {
	if err := checkArgCount(args, 1, "user get command requires user name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserGetRequest{Name: args[0]}, nil
}

// UserDelete says which user to delete.
func UserDelete(args []string) (*pb.AuthUserDeleteRequest, error) {
	if err := checkArgCount(args, 1, "user delete command requires user name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserDeleteRequest{Name: args[0]}, nil
}

// UserList asks for all users.
func UserList(args []string) (*pb.AuthUserListRequest, error) {
	return &pb.AuthUserListRequest{}, checkArgCount(args, 0, "user list command requires no arguments")
}

// UserGrantRole says which user gets which role.
func UserGrantRole(args []string) (*pb.AuthUserGrantRoleRequest, error) {
	if err := checkArgCount(args, 2, "user grant command requires user name and role name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserGrantRoleRequest{User: args[0], Role: args[1]}, nil
}

// UserRevokeRole says which user loses which role.
func UserRevokeRole(args []string) (*pb.AuthUserRevokeRoleRequest, error) {
	if err := checkArgCount(args, 2, "user revoke-role requires user name and role name as its argument"); err != nil {
		return nil, err
	}
	return &pb.AuthUserRevokeRoleRequest{Name: args[0], Role: args[1]}, nil
}

// AuthEnable switches authentication on.
func AuthEnable(args []string) (*pb.AuthEnableRequest, error) {
	return &pb.AuthEnableRequest{}, checkArgCount(args, 0, "auth enable command does not accept any arguments")
}

// AuthDisable switches authentication off.
func AuthDisable(args []string) (*pb.AuthDisableRequest, error) {
	return &pb.AuthDisableRequest{}, checkArgCount(args, 0, "auth disable command does not accept any arguments")
}

// AuthStatus asks whether authentication is on.
func AuthStatus(args []string) (*pb.AuthStatusRequest, error) {
	return &pb.AuthStatusRequest{}, checkArgCount(args, 0, "auth status command does not accept any arguments")
}
