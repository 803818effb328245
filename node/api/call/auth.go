package call

import (
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/auth"
)

// This file implements the Auth service. Changes of users and roles go through the Raft log, and
// fail with the errors of statemachine/auth.go. Queries read a linearized view.

// AuthStatus reports whether authentication is enabled (Auth.AuthStatus). It needs no permission.
var AuthStatus = Unary[*pb.AuthStatusRequest, *pb.AuthStatusResponse]{
	Method:  pb.Auth_AuthStatus_FullMethodName,
	scope:   statusScope[*pb.AuthStatusRequest],
	Begin:   beginLinearized[*pb.AuthStatusRequest],
	IsBrief: alwaysBrief[*pb.AuthStatusRequest],
	Finish: func(_ *pb.AuthStatusRequest, o Outcome) (*pb.AuthStatusResponse, error) {
		on, revision := o.View.Auth()
		return &pb.AuthStatusResponse{Header: viewHeader(o), Enabled: on, AuthRevision: revision}, nil
	},
}

// AuthEnable enables authentication (Auth.AuthEnable). The user root must have the role root.
var AuthEnable = Unary[*pb.AuthEnableRequest, *pb.AuthEnableResponse]{
	Method: pb.Auth_AuthEnable_FullMethodName,
	scope:  adminScope[*pb.AuthEnableRequest],
	Begin: func(l Limits, r *pb.AuthEnableRequest) (Step, error) {
		// etcd uses this field for a simple token. Here it carries the token signing key, which
		// the state machine ignores from format.SigningKeys on.
		key := &pb.InternalAuthenticateRequest{}
		s, err := propose(l, &pb.InternalRaftRequest{AuthEnable: r, Authenticate: key})
		s.Prepare = func(secrets Secrets) error {
			key.SimpleToken = secrets.Key()
			return nil
		}
		return s, err
	},
	Finish: appliedResponse[*pb.AuthEnableRequest, *pb.AuthEnableResponse],
}

// AuthDisable disables authentication and invalidates all tokens (Auth.AuthDisable).
var AuthDisable = authChange[*pb.AuthDisableRequest, *pb.AuthDisableResponse](pb.Auth_AuthDisable_FullMethodName,
	func(r *pb.AuthDisableRequest) *pb.InternalRaftRequest { return &pb.InternalRaftRequest{AuthDisable: r} })

// errNoPassword is etcd's error for a password given for a user without one.
var errNoPassword = status.Error(codes.Unknown, "auth: authentication failed, password was given for no password user")

// Authenticate exchanges a password for a token (Auth.Authenticate). An unknown user takes as long
// to refuse as a wrong password. Hashes differ in cost, so another user's hash stands in for the
// missing one. Password checks are slow and may queue, so no view is held meanwhile.
var Authenticate = Unary[*pb.AuthenticateRequest, *pb.AuthenticateResponse]{
	Method: pb.Auth_Authenticate_FullMethodName, Anonymous: true,
	scope: statusScope[*pb.AuthenticateRequest],
	Begin: func(_ Limits, r *pb.AuthenticateRequest) (Step, error) {
		var hash, decoyHash []byte
		readHash := func(v *statemachine.View) (err error) {
			if hash, err = passwordHash(v, r); len(hash) == 0 {
				decoyHash = v.PasswordHashAfter(r.GetName())
			}
			return err
		}
		check := func(secrets Secrets) error {
			if isEmptyPassword(r.GetPassword()) {
				return rpctypes.ErrGRPCAuthFailed
			}
			if len(hash) == 0 {
				secrets.Refuse(decoyHash, r.GetPassword())
				return rpctypes.ErrGRPCAuthFailed
			}
			if !secrets.Matches(hash, r.GetPassword()) {
				return rpctypes.ErrGRPCAuthFailed
			}
			return nil
		}
		isCached := func(secrets Secrets) bool { return secrets.IsCached(hash, r.GetPassword()) }
		return Step{Need: Need{Kind: Work}, Precheck: readHash, Prepare: check,
			PrepareIsCheap: isCached}, nil
	},
	Finish: func(r *pb.AuthenticateRequest, o Outcome) (*pb.AuthenticateResponse, error) {
		// The password may have changed meanwhile. If not, this check hits the cache.
		hash, err := passwordHash(o.View, r)
		switch {
		case err != nil:
			return nil, err
		case len(hash) == 0, !o.Secrets.Matches(hash, r.GetPassword()):
			return nil, rpctypes.ErrGRPCAuthFailed
		}
		token, err := o.Tokens.Issue(o.View, r.GetName())
		return &pb.AuthenticateResponse{Header: viewHeader(o), Token: token}, err
	},
}

// isEmptyPassword reports whether a password matches the hash of the empty one, which never logs
// in. bcrypt reads 72 bytes, and fills them by repeating the password and a zero byte.
func isEmptyPassword(password string) bool {
	const bcryptBytes = 72
	return strings.Trim(password[:min(len(password), bcryptBytes)], "\x00") == ""
}

// passwordHash returns a user's password hash, or nil if the user does not exist.
func passwordHash(v *statemachine.View, r *pb.AuthenticateRequest) ([]byte, error) {
	if on, _ := v.Auth(); !on {
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	}
	hash, exists := v.PasswordHash(r.GetName())
	if exists && len(hash) == 0 {
		return nil, errNoPassword
	}
	return hash, nil
}

// UserAdd adds a user (Auth.UserAdd). A request with only a hash sets that hash, where etcd would
// ignore it and set the empty password.
var UserAdd = Unary[*pb.AuthUserAddRequest, *pb.AuthUserAddResponse]{
	Method:    pb.Auth_UserAdd_FullMethodName,
	scope:     adminScope[*pb.AuthUserAddRequest],
	Authorize: requireAdmin[*pb.AuthUserAddRequest],
	Begin: func(l Limits, r *pb.AuthUserAddRequest) (Step, error) {
		add := &pb.AuthUserAddRequest{Name: r.GetName(), Options: r.GetOptions()}
		var prepare func(Secrets) error
		switch {
		case r.GetOptions().GetNoPassword():
		case r.GetPassword() == "" && r.GetHashedPassword() != "":
			prepare = prepareFromHash(&add.HashedPassword, r.GetHashedPassword())
		default:
			prepare = prepareFromPassword(&add.HashedPassword, r.GetPassword(), new([]byte))
		}
		return proposePassword(l, &pb.InternalRaftRequest{AuthUserAdd: add}, prepare)
	},
	Finish: appliedResponse[*pb.AuthUserAddRequest, *pb.AuthUserAddResponse],
}

// UserChangePassword sets a user's password and invalidates its tokens (Auth.UserChangePassword).
// As in etcd, only root may call it, and a request with neither a password nor a hash locks the
// user out until the next change. The same password keeps its hash, and so the user's watches
// (statemachine.Login).
var UserChangePassword = Unary[*pb.AuthUserChangePasswordRequest, *pb.AuthUserChangePasswordResponse]{
	Method:    pb.Auth_UserChangePassword_FullMethodName,
	scope:     adminScope[*pb.AuthUserChangePasswordRequest],
	Authorize: requireAdmin[*pb.AuthUserChangePasswordRequest],
	Begin: func(l Limits, r *pb.AuthUserChangePasswordRequest) (Step, error) {
		change := &pb.AuthUserChangePasswordRequest{Name: r.GetName()}
		var current []byte
		prepare := prepareFromPassword(&change.HashedPassword, r.GetPassword(), &current)
		if r.GetPassword() == "" {
			prepare = prepareFromHash(&change.HashedPassword, r.GetHashedPassword())
		}
		s, err := proposePassword(l, &pb.InternalRaftRequest{AuthUserChangePassword: change}, prepare)
		s.Precheck = func(v *statemachine.View) error {
			current, _ = v.PasswordHash(r.GetName())
			return nil
		}
		return s, err
	},
	Finish: appliedResponse[*pb.AuthUserChangePasswordRequest, *pb.AuthUserChangePasswordResponse],
}

// proposeAuth is like propose, but refuses to create a user or role whose name is too long for a
// backup. The check is not made on apply, so older entries keep their meaning, and an existing name
// can still be used and deleted.
func proposeAuth(l Limits, r *pb.InternalRaftRequest) (Step, error) {
	if n := max(len(r.AuthUserAdd.GetName()), len(r.AuthRoleAdd.GetName())); n > etcddb.NameMax {
		return Step{}, status.Errorf(codes.InvalidArgument, "etcdserver: the name has %d bytes; "+
			"user and role names are limited to %d", n, etcddb.NameMax)
	}
	return propose(l, r)
}

// proposePassword proposes a request in which prepare fills in the password hash, so the log holds
// no plain password. Hashing is expensive, so the caller's permission is checked first.
func proposePassword(l Limits, r *pb.InternalRaftRequest, prepare func(Secrets) error) (Step, error) {
	s, err := proposeAuth(l, r)
	s.AuthorizeEarly = true
	s.Prepare = prepare
	return s, err
}

// prepareFromPassword returns a Step.Prepare that hashes password into *hash. *current is the
// user's stored hash by then, if any.
func prepareFromPassword(hash *string, password string, current *[]byte) func(Secrets) error {
	return func(secrets Secrets) error {
		hashed, err := secrets.Hash(password, *current)
		*hash = string(hashed)
		return err
	}
}

// prepareFromHash decodes a client's hash into *hash at once, so that it counts towards the size
// limit. It returns a Step.Prepare that refuses invalid base64 with etcd's error, or nil.
func prepareFromHash(hash *string, hashedPassword string) func(Secrets) error {
	decoded, err := auth.DecodeHash(hashedPassword)
	if err != nil {
		return func(Secrets) error { return errNoPassword }
	}
	*hash = decoded
	return nil
}

// Changes of users and roles that are proposed without preparation.
var (
	// UserDelete deletes a user and invalidates its tokens (Auth.UserDelete).
	UserDelete = authChange[*pb.AuthUserDeleteRequest, *pb.AuthUserDeleteResponse](pb.Auth_UserDelete_FullMethodName,
		func(r *pb.AuthUserDeleteRequest) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthUserDelete: r}
		})
	// UserGrantRole gives a user a role (Auth.UserGrantRole).
	UserGrantRole = authChange[*pb.AuthUserGrantRoleRequest, *pb.AuthUserGrantRoleResponse](pb.Auth_UserGrantRole_FullMethodName,
		func(r *pb.AuthUserGrantRoleRequest) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthUserGrantRole: r}
		})
	// UserRevokeRole revokes a user's role (Auth.UserRevokeRole).
	UserRevokeRole = authChange[*pb.AuthUserRevokeRoleRequest, *pb.AuthUserRevokeRoleResponse](pb.Auth_UserRevokeRole_FullMethodName,
		func(r *pb.AuthUserRevokeRoleRequest) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthUserRevokeRole: r}
		})
	// RoleAdd adds a role (Auth.RoleAdd).
	RoleAdd = authChange[*pb.AuthRoleAddRequest, *pb.AuthRoleAddResponse](pb.Auth_RoleAdd_FullMethodName,
		func(r *pb.AuthRoleAddRequest) *pb.InternalRaftRequest { return &pb.InternalRaftRequest{AuthRoleAdd: r} })
	// RoleDelete deletes a role, and revokes it from its users (Auth.RoleDelete).
	RoleDelete = authChange[*pb.AuthRoleDeleteRequest, *pb.AuthRoleDeleteResponse](pb.Auth_RoleDelete_FullMethodName,
		func(r *pb.AuthRoleDeleteRequest) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthRoleDelete: r}
		})
	// RoleGrantPermission lets a role read or write a range of keys (Auth.RoleGrantPermission).
	RoleGrantPermission = authChange[*pb.AuthRoleGrantPermissionRequest, *pb.AuthRoleGrantPermissionResponse](pb.Auth_RoleGrantPermission_FullMethodName,
		func(r *pb.AuthRoleGrantPermissionRequest) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthRoleGrantPermission: r}
		})
	// RoleRevokePermission revokes the permission for exactly that range
	// (Auth.RoleRevokePermission).
	RoleRevokePermission = authChange[*pb.AuthRoleRevokePermissionRequest, *pb.AuthRoleRevokePermissionResponse](pb.Auth_RoleRevokePermission_FullMethodName,
		func(r *pb.AuthRoleRevokePermissionRequest) *pb.InternalRaftRequest {
			return &pb.InternalRaftRequest{AuthRoleRevokePermission: r}
		})
)

// authChange returns a call that proposes its request unchanged.
func authChange[Req any, Resp headerResponse](method string, request func(Req) *pb.InternalRaftRequest) Unary[Req, Resp] {
	return Unary[Req, Resp]{
		Method: method, Finish: appliedResponse[Req, Resp], scope: adminScope[Req],
		Begin: func(l Limits, r Req) (Step, error) { return proposeAuth(l, request(r)) },
	}
}

// UserGet lists the roles of a user (Auth.UserGet). A user may query itself.
var UserGet = Unary[*pb.AuthUserGetRequest, *pb.AuthUserGetResponse]{
	Method: pb.Auth_UserGet_FullMethodName, Begin: beginLinearized[*pb.AuthUserGetRequest],
	scope:     adminScope[*pb.AuthUserGetRequest],
	Authorize: func(a statemachine.Access, r *pb.AuthUserGetRequest) error { return a.SeeUser(r.GetName()) },
	Finish: func(r *pb.AuthUserGetRequest, o Outcome) (*pb.AuthUserGetResponse, error) {
		roles, exists := o.View.UserRoles(r.GetName())
		if !exists {
			return nil, rpctypes.ErrGRPCUserNotFound
		}
		return &pb.AuthUserGetResponse{Header: viewHeader(o), Roles: roles}, nil
	},
}

// UserList lists all users (Auth.UserList).
var UserList = Unary[*pb.AuthUserListRequest, *pb.AuthUserListResponse]{
	Method: pb.Auth_UserList_FullMethodName, Begin: beginLinearized[*pb.AuthUserListRequest], Authorize: requireAdmin[*pb.AuthUserListRequest],
	scope: adminScope[*pb.AuthUserListRequest],
	Finish: func(_ *pb.AuthUserListRequest, o Outcome) (*pb.AuthUserListResponse, error) {
		return &pb.AuthUserListResponse{Header: viewHeader(o), Users: o.View.Users()}, nil
	},
}

// RoleGet lists a role's permissions (Auth.RoleGet). A user may query its own roles.
var RoleGet = Unary[*pb.AuthRoleGetRequest, *pb.AuthRoleGetResponse]{
	Method: pb.Auth_RoleGet_FullMethodName, Begin: beginLinearized[*pb.AuthRoleGetRequest],
	scope:     adminScope[*pb.AuthRoleGetRequest],
	Authorize: func(a statemachine.Access, r *pb.AuthRoleGetRequest) error { return a.SeeRole(r.GetRole()) },
	Finish: func(r *pb.AuthRoleGetRequest, o Outcome) (*pb.AuthRoleGetResponse, error) {
		permissions, exists := o.View.RolePermissions(r.GetRole())
		if !exists {
			return nil, rpctypes.ErrGRPCRoleNotFound
		}
		if r.GetRole() == statemachine.RootName {
			permissions = []*authpb.Permission{{PermType: authpb.Permission_READWRITE, RangeEnd: []byte{0}}}
		}
		return &pb.AuthRoleGetResponse{Header: viewHeader(o), Perm: permissions}, nil
	},
}

// RoleList lists all roles (Auth.RoleList).
var RoleList = Unary[*pb.AuthRoleListRequest, *pb.AuthRoleListResponse]{
	Method: pb.Auth_RoleList_FullMethodName, Begin: beginLinearized[*pb.AuthRoleListRequest], Authorize: requireAdmin[*pb.AuthRoleListRequest],
	scope: adminScope[*pb.AuthRoleListRequest],
	Finish: func(_ *pb.AuthRoleListRequest, o Outcome) (*pb.AuthRoleListResponse, error) {
		return &pb.AuthRoleListResponse{Header: viewHeader(o), Roles: o.View.Roles()}, nil
	},
}

func beginLinearized[Req any](Limits, Req) (Step, error) {
	return Step{Need: Need{Kind: Linearize}}, nil
}

// headerResponse is a response of the state machine, whose header has only the revision.
type headerResponse interface {
	proto.Message
	GetHeader() *pb.ResponseHeader
}

// appliedResponse returns the state machine's response, with its header filled in.
func appliedResponse[Req any, Resp headerResponse](_ Req, o Outcome) (Resp, error) {
	resp := o.Applied.Response.(Resp)
	fillHeader(resp.GetHeader(), o.Status)
	return resp, nil
}

// requireAdmin requires the root role.
func requireAdmin[Req any](a statemachine.Access, _ Req) error { return a.Admin() }

// requireUser requires an authenticated user.
func requireUser[Req any](a statemachine.Access, _ Req) error { return a.Known() }

func viewHeader(o Outcome) *pb.ResponseHeader { return newHeader(o.Status, o.View.Revision()) }
