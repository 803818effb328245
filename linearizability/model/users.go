package model

import (
	"bytes"
	"cmp"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// authStore holds the users and roles, in creation order. Its slices are copied on write.
type authStore struct {
	enabled       bool
	revision      uint64 // of the last change to users, roles or permissions; starts at 1
	users         []user
	roles         []role
	invalidations []tokenInvalidation
}

type user struct {
	name, hash string
	roles      []string
}

type role struct {
	name        string
	permissions []*authpb.Permission
}

// tokenInvalidation invalidates a user's tokens from before an auth revision. An empty name means
// all users.
type tokenInvalidation struct {
	revision uint64
	name     string
}

const rootName = "root"

// HashOf replaces bcrypt in simulated runs. It does not protect the password.
func HashOf(password string) string { return "hash of " + password }

// Auth returns whether authentication is enabled, and the auth revision.
func (s *State) Auth() (on bool, revision uint64) { return s.auth.enabled, s.auth.revision }

func (u *authStore) user(name string) *user {
	for i := range u.users {
		if u.users[i].name == name {
			return &u.users[i]
		}
	}
	return nil
}

func (u *authStore) role(name string) *role {
	for i := range u.roles {
		if u.roles[i].name == name {
			return &u.roles[i]
		}
	}
	return nil
}

// bumpRevision increments the auth revision and returns it.
func (u *authStore) bumpRevision() uint64 {
	u.revision++
	return u.revision
}

func (u *authStore) invalidateTokens(name string) {
	revision := u.bumpRevision()
	u.invalidations = append(slices.Clip(u.invalidations), tokenInvalidation{revision, name})
}

// applyAuth applies an auth write, or returns ErrNotModelled. It copies the slices first, so that
// clones keep their own.
func (s *State) applyAuth(r *pb.InternalRaftRequest) (proto.Message, error) {
	u := &s.auth
	u.users, u.roles = slices.Clone(u.users), slices.Clone(u.roles)
	h := header(s.revision)
	switch {
	case r.GetAuthEnable() != nil:
		return responseOrError(&pb.AuthEnableResponse{Header: h}, u.enable())
	case r.GetAuthDisable() != nil:
		if u.enabled {
			u.enabled = false
			u.invalidateTokens("")
		}
		return &pb.AuthDisableResponse{Header: h}, nil
	case r.GetAuthUserAdd() != nil:
		return responseOrError(&pb.AuthUserAddResponse{Header: h}, u.addUser(r.GetAuthUserAdd()))
	case r.GetAuthUserDelete() != nil:
		return responseOrError(&pb.AuthUserDeleteResponse{Header: h}, u.deleteUser(r.GetAuthUserDelete().GetName()))
	case r.GetAuthUserChangePassword() != nil:
		return responseOrError(&pb.AuthUserChangePasswordResponse{Header: h}, u.changePassword(r.GetAuthUserChangePassword()))
	case r.GetAuthUserGrantRole() != nil:
		return responseOrError(&pb.AuthUserGrantRoleResponse{Header: h}, u.grantRole(r.GetAuthUserGrantRole()))
	case r.GetAuthUserRevokeRole() != nil:
		return responseOrError(&pb.AuthUserRevokeRoleResponse{Header: h}, u.revokeRole(r.GetAuthUserRevokeRole()))
	case r.GetAuthRoleAdd() != nil:
		return responseOrError(&pb.AuthRoleAddResponse{Header: h}, u.addRole(r.GetAuthRoleAdd().GetName()))
	case r.GetAuthRoleDelete() != nil:
		return responseOrError(&pb.AuthRoleDeleteResponse{Header: h}, u.deleteRole(r.GetAuthRoleDelete().GetRole()))
	case r.GetAuthRoleGrantPermission() != nil:
		return responseOrError(&pb.AuthRoleGrantPermissionResponse{Header: h}, u.grantPermission(r.GetAuthRoleGrantPermission()))
	case r.GetAuthRoleRevokePermission() != nil:
		return responseOrError(&pb.AuthRoleRevokePermissionResponse{Header: h}, u.revokePermission(r.GetAuthRoleRevokePermission()))
	}
	return nil, ErrNotModelled
}

// responseOrError returns m only if err is nil.
func responseOrError(m proto.Message, err error) (proto.Message, error) {
	if err != nil {
		return nil, err
	}
	return m, nil
}

func (u *authStore) enable() error {
	if u.enabled {
		return nil
	}
	root := u.user(rootName)
	if root == nil {
		return rpctypes.ErrGRPCRootUserNotExist
	}
	if !slices.Contains(root.roles, rootName) {
		return rpctypes.ErrGRPCRootRoleNotExist
	}
	u.enabled = true
	return nil
}

func (u *authStore) addUser(r *pb.AuthUserAddRequest) error {
	if r.GetName() == "" {
		return rpctypes.ErrGRPCUserEmpty
	}
	if u.user(r.GetName()) != nil {
		return rpctypes.ErrGRPCUserAlreadyExist
	}
	u.users = append(u.users, user{name: r.GetName(), hash: r.GetHashedPassword()})
	u.invalidateTokens(r.GetName())
	return nil
}

func (u *authStore) deleteUser(name string) error {
	if u.enabled && name == rootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	if u.user(name) == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	u.users = slices.DeleteFunc(u.users, func(usr user) bool { return usr.name == name })
	u.invalidateTokens(name)
	return nil
}

func (u *authStore) changePassword(r *pb.AuthUserChangePasswordRequest) error {
	usr := u.user(r.GetName())
	if usr == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	if usr.hash != "" {
		usr.hash = r.GetHashedPassword()
	}
	u.invalidateTokens(usr.name)
	return nil
}

func (u *authStore) grantRole(r *pb.AuthUserGrantRoleRequest) error {
	usr := u.user(r.GetUser())
	if usr == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	if r.GetRole() != rootName && u.role(r.GetRole()) == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	if !slices.Contains(usr.roles, r.GetRole()) {
		usr.roles = append(slices.Clone(usr.roles), r.GetRole())
		u.bumpRevision()
	}
	return nil
}

func (u *authStore) revokeRole(r *pb.AuthUserRevokeRoleRequest) error {
	if u.enabled && r.GetName() == rootName && r.GetRole() == rootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	usr := u.user(r.GetName())
	if usr == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	if !slices.Contains(usr.roles, r.GetRole()) {
		return rpctypes.ErrGRPCRoleNotGranted
	}
	usr.roles = without(usr.roles, r.GetRole())
	u.bumpRevision()
	return nil
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
}

func (u *authStore) addRole(name string) error {
	if name == "" {
		return rpctypes.ErrGRPCRoleEmpty
	}
	if u.role(name) != nil {
		return rpctypes.ErrGRPCRoleAlreadyExist
	}
	u.roles = append(u.roles, role{name: name})
	u.bumpRevision()
	return nil
}

func (u *authStore) deleteRole(name string) error {
	if u.enabled && name == rootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	if u.role(name) == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	u.roles = slices.DeleteFunc(u.roles, func(rl role) bool { return rl.name == name })
	for i := range u.users {
		u.users[i].roles = without(u.users[i].roles, name)
	}
	u.bumpRevision()
	return nil
}

func (u *authStore) grantPermission(r *pb.AuthRoleGrantPermissionRequest) error {
	p := r.GetPerm()
	key, end := p.GetKey(), p.GetRangeEnd()
	noUpperBound := len(end) == 0 || bytes.Equal(end, []byte{0})
	if p == nil {
		return rpctypes.ErrGRPCPermissionNotGiven
	}
	if len(key) == 0 || !noUpperBound && bytes.Compare(end, key) <= 0 || p.GetPermType() > authpb.Permission_READWRITE {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	rl := u.role(r.GetName())
	if rl == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	rl.permissions = append(withoutRange(rl.permissions, key, end), p)
	u.bumpRevision()
	return nil
}

func (u *authStore) revokePermission(r *pb.AuthRoleRevokePermissionRequest) error {
	rl := u.role(r.GetRole())
	if rl == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	remaining := withoutRange(rl.permissions, r.GetKey(), r.GetRangeEnd())
	if len(remaining) == len(rl.permissions) {
		return rpctypes.ErrGRPCPermissionNotGranted
	}
	rl.permissions = remaining
	u.bumpRevision()
	return nil
}

// withoutRange returns the permissions except those for exactly this range.
func withoutRange(all []*authpb.Permission, key, end []byte) (remaining []*authpb.Permission) {
	for _, p := range all {
		if !bytes.Equal(p.GetKey(), key) || !bytes.Equal(p.GetRangeEnd(), end) {
			remaining = append(remaining, p)
		}
	}
	return remaining
}

// errNoPassword is etcd's error for a password given for a user without one.
var errNoPassword = status.Error(codes.Unknown, "auth: authentication failed, password was given for no password user")

// AskUsers executes a read-only Auth call, or returns ErrNotModelled. Authenticate's response has
// no token.
func (s *State) AskUsers(m proto.Message) (proto.Message, error) {
	u, h := &s.auth, header(s.revision)
	switch r := m.(type) {
	case *pb.AuthStatusRequest:
		return &pb.AuthStatusResponse{Header: h, Enabled: u.enabled, AuthRevision: u.revision}, nil
	case *pb.AuthenticateRequest:
		item := u.user(r.GetName())
		switch {
		case !u.enabled:
			return nil, rpctypes.ErrGRPCAuthNotEnabled
		case item != nil && item.hash == "":
			return nil, errNoPassword
		case item == nil || item.hash != HashOf(r.GetPassword()):
			return nil, rpctypes.ErrGRPCAuthFailed
		}
		return &pb.AuthenticateResponse{Header: h}, nil
	case *pb.AuthUserGetRequest:
		item := u.user(r.GetName())
		if item == nil {
			return nil, rpctypes.ErrGRPCUserNotFound
		}
		return &pb.AuthUserGetResponse{Header: h, Roles: slices.Sorted(slices.Values(item.roles))}, nil
	case *pb.AuthRoleGetRequest:
		item := u.role(r.GetRole())
		if item == nil {
			return nil, rpctypes.ErrGRPCRoleNotFound
		}
		perm := slices.SortedFunc(slices.Values(item.permissions), func(a, b *authpb.Permission) int {
			return cmp.Or(bytes.Compare(a.GetKey(), b.GetKey()), bytes.Compare(a.GetRangeEnd(), b.GetRangeEnd()))
		})
		if item.name == rootName {
			perm = []*authpb.Permission{{PermType: authpb.Permission_READWRITE, RangeEnd: []byte{0}}}
		}
		return &pb.AuthRoleGetResponse{Header: h, Perm: perm}, nil
	case *pb.AuthUserListRequest:
		resp := &pb.AuthUserListResponse{Header: h}
		for _, item := range u.users {
			resp.Users = append(resp.Users, item.name)
		}
		slices.Sort(resp.Users)
		return resp, nil
	case *pb.AuthRoleListRequest:
		resp := &pb.AuthRoleListResponse{Header: h}
		for _, item := range u.roles {
			resp.Roles = append(resp.Roles, item.name)
		}
		slices.Sort(resp.Roles)
		return resp, nil
	}
	return nil, ErrNotModelled
}
