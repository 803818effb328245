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
	hash     string // of the user's password from then on
}

const rootName = "root"

// HashPassword replaces bcrypt in simulated runs. It does not protect the password.
func HashPassword(password string) string { return "hash of " + password }

// AuthStatus returns whether authentication is enabled, and the auth revision.
func (s *State) AuthStatus() (on bool, revision uint64) { return s.auth.enabled, s.auth.revision }

func (s *authStore) user(name string) *user {
	for i := range s.users {
		if s.users[i].name == name {
			return &s.users[i]
		}
	}
	return nil
}

func (s *authStore) role(name string) *role {
	for i := range s.roles {
		if s.roles[i].name == name {
			return &s.roles[i]
		}
	}
	return nil
}

// bumpRevision increments the auth revision and returns it.
func (s *authStore) bumpRevision() uint64 {
	s.revision++
	return s.revision
}

func (s *authStore) invalidateTokens(name string) {
	invalidation := tokenInvalidation{revision: s.bumpRevision(), name: name}
	if usr := s.user(name); usr != nil {
		invalidation.hash = usr.hash
	}
	s.invalidations = append(slices.Clip(s.invalidations), invalidation)
}

// applyAuth applies an auth write, or returns ErrNotModelled. It copies the slices first, so that
// clones keep their own.
func (s *State) applyAuth(r *pb.InternalRaftRequest) (proto.Message, error) {
	auth := &s.auth
	auth.users, auth.roles = slices.Clone(auth.users), slices.Clone(auth.roles)
	h := header(s.revision)
	switch {
	case r.GetAuthEnable() != nil:
		return responseOrError(&pb.AuthEnableResponse{Header: h}, auth.enable())
	case r.GetAuthDisable() != nil:
		if auth.enabled {
			auth.enabled = false
			auth.invalidateTokens("")
		}
		return &pb.AuthDisableResponse{Header: h}, nil
	case r.GetAuthUserAdd() != nil:
		return responseOrError(&pb.AuthUserAddResponse{Header: h}, auth.addUser(r.GetAuthUserAdd()))
	case r.GetAuthUserDelete() != nil:
		return responseOrError(&pb.AuthUserDeleteResponse{Header: h}, auth.deleteUser(r.GetAuthUserDelete().GetName()))
	case r.GetAuthUserChangePassword() != nil:
		return responseOrError(&pb.AuthUserChangePasswordResponse{Header: h}, auth.changePassword(r.GetAuthUserChangePassword()))
	case r.GetAuthUserGrantRole() != nil:
		return responseOrError(&pb.AuthUserGrantRoleResponse{Header: h}, auth.grantRole(r.GetAuthUserGrantRole()))
	case r.GetAuthUserRevokeRole() != nil:
		return responseOrError(&pb.AuthUserRevokeRoleResponse{Header: h}, auth.revokeRole(r.GetAuthUserRevokeRole()))
	case r.GetAuthRoleAdd() != nil:
		return responseOrError(&pb.AuthRoleAddResponse{Header: h}, auth.addRole(r.GetAuthRoleAdd().GetName()))
	case r.GetAuthRoleDelete() != nil:
		return responseOrError(&pb.AuthRoleDeleteResponse{Header: h}, auth.deleteRole(r.GetAuthRoleDelete().GetRole()))
	case r.GetAuthRoleGrantPermission() != nil:
		return responseOrError(&pb.AuthRoleGrantPermissionResponse{Header: h}, auth.grantPermission(r.GetAuthRoleGrantPermission()))
	case r.GetAuthRoleRevokePermission() != nil:
		return responseOrError(&pb.AuthRoleRevokePermissionResponse{Header: h}, auth.revokePermission(r.GetAuthRoleRevokePermission()))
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

func (s *authStore) enable() error {
	if s.enabled {
		return nil
	}
	root := s.user(rootName)
	if root == nil {
		return rpctypes.ErrGRPCRootUserNotExist
	}
	if !slices.Contains(root.roles, rootName) {
		return rpctypes.ErrGRPCRootRoleNotExist
	}
	s.enabled = true
	return nil
}

func (s *authStore) addUser(r *pb.AuthUserAddRequest) error {
	if r.GetName() == "" {
		return rpctypes.ErrGRPCUserEmpty
	}
	if s.user(r.GetName()) != nil {
		return rpctypes.ErrGRPCUserAlreadyExist
	}
	s.users = append(s.users, user{name: r.GetName(), hash: r.GetHashedPassword()})
	s.invalidateTokens(r.GetName())
	return nil
}

func (s *authStore) deleteUser(name string) error {
	if s.enabled && name == rootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	if s.user(name) == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	s.users = slices.DeleteFunc(s.users, func(usr user) bool { return usr.name == name })
	s.invalidateTokens(name)
	return nil
}

func (s *authStore) changePassword(r *pb.AuthUserChangePasswordRequest) error {
	usr := s.user(r.GetName())
	if usr == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	if usr.hash != "" {
		usr.hash = r.GetHashedPassword()
	}
	s.invalidateTokens(usr.name)
	return nil
}

func (s *authStore) grantRole(r *pb.AuthUserGrantRoleRequest) error {
	usr := s.user(r.GetUser())
	if usr == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	if r.GetRole() != rootName && s.role(r.GetRole()) == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	if !slices.Contains(usr.roles, r.GetRole()) {
		usr.roles = append(slices.Clone(usr.roles), r.GetRole())
		s.bumpRevision()
	}
	return nil
}

func (s *authStore) revokeRole(r *pb.AuthUserRevokeRoleRequest) error {
	if s.enabled && r.GetName() == rootName && r.GetRole() == rootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	usr := s.user(r.GetName())
	if usr == nil {
		return rpctypes.ErrGRPCUserNotFound
	}
	if !slices.Contains(usr.roles, r.GetRole()) {
		return rpctypes.ErrGRPCRoleNotGranted
	}
	usr.roles = without(usr.roles, r.GetRole())
	s.bumpRevision()
	return nil
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
}

func (s *authStore) addRole(name string) error {
	if name == "" {
		return rpctypes.ErrGRPCRoleEmpty
	}
	if s.role(name) != nil {
		return rpctypes.ErrGRPCRoleAlreadyExist
	}
	s.roles = append(s.roles, role{name: name})
	s.bumpRevision()
	return nil
}

func (s *authStore) deleteRole(name string) error {
	if s.enabled && name == rootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	if s.role(name) == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	s.roles = slices.DeleteFunc(s.roles, func(rl role) bool { return rl.name == name })
	for i := range s.users {
		s.users[i].roles = without(s.users[i].roles, name)
	}
	s.bumpRevision()
	return nil
}

func (s *authStore) grantPermission(r *pb.AuthRoleGrantPermissionRequest) error {
	p := r.GetPerm()
	key, end := p.GetKey(), p.GetRangeEnd()
	noUpperBound := len(end) == 0 || bytes.Equal(end, []byte{0})
	if p == nil {
		return rpctypes.ErrGRPCPermissionNotGiven
	}
	if len(key) == 0 || !noUpperBound && bytes.Compare(end, key) <= 0 || p.GetPermType() > authpb.Permission_READWRITE {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	rl := s.role(r.GetName())
	if rl == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	rl.permissions = append(withoutRange(rl.permissions, key, end), p)
	s.bumpRevision()
	return nil
}

func (s *authStore) revokePermission(r *pb.AuthRoleRevokePermissionRequest) error {
	rl := s.role(r.GetRole())
	if rl == nil {
		return rpctypes.ErrGRPCRoleNotFound
	}
	remaining := withoutRange(rl.permissions, r.GetKey(), r.GetRangeEnd())
	if len(remaining) == len(rl.permissions) {
		return rpctypes.ErrGRPCPermissionNotGranted
	}
	rl.permissions = remaining
	s.bumpRevision()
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

// ReadAuth executes a read-only Auth call, or returns ErrNotModelled. Authenticate's response has
// no token.
func (s *State) ReadAuth(m proto.Message) (proto.Message, error) {
	auth, h := &s.auth, header(s.revision)
	switch r := m.(type) {
	case *pb.AuthStatusRequest:
		return &pb.AuthStatusResponse{Header: h, Enabled: auth.enabled, AuthRevision: auth.revision}, nil
	case *pb.AuthenticateRequest:
		item := auth.user(r.GetName())
		switch {
		case !auth.enabled:
			return nil, rpctypes.ErrGRPCAuthNotEnabled
		case item != nil && item.hash == "":
			return nil, errNoPassword
		case item == nil || r.GetPassword() == "" || item.hash != HashPassword(r.GetPassword()):
			return nil, rpctypes.ErrGRPCAuthFailed
		}
		return &pb.AuthenticateResponse{Header: h}, nil
	case *pb.AuthUserGetRequest:
		item := auth.user(r.GetName())
		if item == nil {
			return nil, rpctypes.ErrGRPCUserNotFound
		}
		return &pb.AuthUserGetResponse{Header: h, Roles: slices.Sorted(slices.Values(item.roles))}, nil
	case *pb.AuthRoleGetRequest:
		item := auth.role(r.GetRole())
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
		for _, item := range auth.users {
			resp.Users = append(resp.Users, item.name)
		}
		slices.Sort(resp.Users)
		return resp, nil
	case *pb.AuthRoleListRequest:
		resp := &pb.AuthRoleListResponse{Header: h}
		for _, item := range auth.roles {
			resp.Roles = append(resp.Roles, item.name)
		}
		slices.Sort(resp.Roles)
		return resp, nil
	}
	return nil, ErrNotModelled
}
