package statemachine

import (
	"cmp"
	"encoding/binary"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// RootName names the user that must exist to enable authentication, and the role with all
// permissions.
const RootName = "root"

type user struct {
	name string
	// hash is the bcrypt hash of the password. It is empty for a user that authenticates by
	// certificate only.
	hash  []byte
	roles []string // sorted
	// minRevision is the auth revision of the user's creation or last password change. Older
	// credentials are invalid.
	minRevision uint64
}

// role is a set of permissions.
type role struct {
	name        string
	permissions []permission // by key, then range end
	// grants is derived from permissions. It is stored per role, not per user: a role may have
	// thousands of users, and changing it blocks all writes meanwhile. See also grantCache.
	*grants
}

// permission lets a role read or write a range of keys, or both.
type permission struct {
	kind     authpb.Permission_Type
	key, end string // as in the API
}

func (p permission) reads() bool {
	return p.kind == authpb.Permission_READ || p.kind == authpb.Permission_READWRITE
}

func (p permission) writes() bool {
	return p.kind == authpb.Permission_WRITE || p.kind == authpb.Permission_READWRITE
}

// grants are the ranges that a role may read and write. They are immutable.
type grants struct{ read, write auth.Ranges }

func (g *grants) reads() auth.Ranges  { return g.read }
func (g *grants) writes() auth.Ranges { return g.write }

// newRole merges a role's permissions, so that a check takes logarithmic time.
func newRole(name string, permissions []permission) role {
	var read, write []auth.Range
	for _, p := range permissions {
		keys := auth.RangeOf(p.key, p.end)
		if p.reads() {
			read = append(read, keys)
		}
		if p.writes() {
			write = append(write, keys)
		}
	}
	return role{name, permissions, &grants{auth.Join(read), auth.Join(write)}}
}

func (u user) append(b []byte) []byte {
	b = codec.AppendStrings(codec.AppendString(codec.AppendString(b, u.name), u.hash), u.roles)
	return binary.AppendUvarint(b, u.minRevision)
}

func decodeUser(d *codec.Decoder) user {
	return user{name: d.Text(), hash: slices.Clone(d.Bytes()), roles: d.Texts(), minRevision: d.Uvarint()}
}

func (r role) append(b []byte) []byte {
	b = binary.AppendUvarint(codec.AppendString(b, r.name), uint64(len(r.permissions)))
	for _, p := range r.permissions {
		b = codec.AppendString(codec.AppendString(append(b, byte(p.kind)), p.key), p.end)
	}
	return b
}

func decodeRole(d *codec.Decoder) role {
	name, n := d.Text(), d.Uvarint()
	if n > uint64(len(d.Rest())) { // each takes at least a byte
		d.Fail()
		return role{}
	}
	var permissions []permission
	for range n {
		p := permission{kind: authpb.Permission_Type(d.Byte()), key: d.Text(), end: d.Text()}
		if _, known := authpb.Permission_Type_name[int32(p.kind)]; !known {
			d.Fail()
		}
		permissions = append(permissions, p)
	}
	return newRole(name, permissions)
}

// PasswordHashAfter returns the hash of the first user with a password from name on, in name order,
// wrapping around. It is empty if no user has a password.
func (v *View) PasswordHashAfter(name string) (hash []byte) {
	find := func(u user) bool {
		hash = u.hash
		return len(hash) == 0
	}
	v.users.Ascend(user{name: name}, find)
	if len(hash) == 0 {
		v.users.Scan(find)
	}
	return hash
}

// The rest of this file applies auth requests. Responses and revisions match etcd's.

var markAuthTooEarly = mark.Staged(
	"an auth request is applied before the format version supports users")

// applyAuth applies a request about users and roles.
func (m *Machine) applyAuth(r *pb.InternalRaftRequest) (proto.Message, error) {
	if m.format < format.Users && logentry.IsAuth(r) {
		markAuthTooEarly.Hit()
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	}
	h := m.header()
	switch {
	case r.AuthEnable != nil:
		return &pb.AuthEnableResponse{Header: h}, m.enableAuth(r.Authenticate.GetSimpleToken())
	case r.AuthDisable != nil:
		m.disableAuth()
		return &pb.AuthDisableResponse{Header: h}, nil
	case r.AuthUserAdd != nil:
		return &pb.AuthUserAddResponse{Header: h}, m.addUser(r.AuthUserAdd)
	case r.AuthUserDelete != nil:
		return &pb.AuthUserDeleteResponse{Header: h}, m.deleteUser(r.AuthUserDelete.GetName())
	case r.AuthUserChangePassword != nil:
		return &pb.AuthUserChangePasswordResponse{Header: h}, m.changePassword(r.AuthUserChangePassword)
	case r.AuthUserGrantRole != nil:
		return &pb.AuthUserGrantRoleResponse{Header: h}, m.grantRole(r.AuthUserGrantRole.GetUser(), r.AuthUserGrantRole.GetRole())
	case r.AuthUserRevokeRole != nil:
		return &pb.AuthUserRevokeRoleResponse{Header: h}, m.revokeRole(r.AuthUserRevokeRole.GetName(), r.AuthUserRevokeRole.GetRole())
	case r.AuthRoleAdd != nil:
		return &pb.AuthRoleAddResponse{Header: h}, m.addRole(r.AuthRoleAdd.GetName())
	case r.AuthRoleDelete != nil:
		return &pb.AuthRoleDeleteResponse{Header: h}, m.deleteRole(r.AuthRoleDelete.GetRole())
	case r.AuthRoleGrantPermission != nil:
		return &pb.AuthRoleGrantPermissionResponse{Header: h}, m.grantPermission(r.AuthRoleGrantPermission.GetName(), r.AuthRoleGrantPermission.GetPerm())
	case r.AuthRoleRevokePermission != nil:
		return &pb.AuthRoleRevokePermissionResponse{Header: h}, m.revokePermission(r.AuthRoleRevokePermission)
	}
	return nil, errUnknownRequest
}

// bumpAuthRevision increments and returns the auth revision.
func (m *Machine) bumpAuthRevision() uint64 {
	m.auth.revision++
	return m.auth.revision
}

var (
	markAuthEnabled        = mark.Rare("authentication is enabled")
	markAuthDisabled       = mark.Rare("authentication is disabled")
	markAuthAlreadyEnabled = mark.Rare("AuthEnable is applied while authentication is enabled")
)

// enableAuth enables authentication. Before format.SigningKeys, key will sign the tokens.
func (m *Machine) enableAuth(key string) error {
	root, exists := m.users.Get(user{name: RootName})
	switch {
	case m.auth.enabled:
		markAuthAlreadyEnabled.Hit()
		return nil
	case !exists:
		return rpctypes.ErrGRPCRootUserNotExist
	case !slices.Contains(root.roles, RootName):
		return rpctypes.ErrGRPCRootRoleNotExist
	}
	markAuthEnabled.Hit()
	m.auth.enabled = true
	m.setTokenKey([]byte(key))
	return nil
}

func (m *Machine) disableAuth() {
	if !m.auth.enabled {
		return
	}
	markAuthDisabled.Hit()
	m.auth.enabled = false
	m.auth.tokenKey = nil
	m.auth.minRevision = m.bumpAuthRevision()
}

func (m *Machine) addUser(r *pb.AuthUserAddRequest) error {
	u := user{name: r.GetName(), hash: []byte(r.GetHashedPassword())}
	switch {
	case u.name == "":
		return rpctypes.ErrGRPCUserEmpty
	case m.users.Has(u):
		return rpctypes.ErrGRPCUserAlreadyExist
	}
	u.minRevision = m.bumpAuthRevision()
	m.users.Put(u)
	return nil
}

func (m *Machine) findUser(name string) (user, error) {
	u, exists := m.users.Get(user{name: name})
	if !exists {
		return u, rpctypes.ErrGRPCUserNotFound
	}
	return u, nil
}

func (m *Machine) deleteUser(name string) error {
	if m.auth.enabled && name == RootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	u, err := m.findUser(name)
	if err != nil {
		return err
	}
	m.users.Delete(u)
	m.bumpAuthRevision()
	return nil
}

// changePassword also invalidates the user's tokens. A user without a password stays without one.
func (m *Machine) changePassword(r *pb.AuthUserChangePasswordRequest) error {
	u, err := m.findUser(r.GetName())
	if err != nil {
		return err
	}
	if len(u.hash) > 0 {
		u.hash = []byte(r.GetHashedPassword())
	}
	u.minRevision = m.bumpAuthRevision()
	m.users.Put(u)
	return nil
}

func (m *Machine) grantRole(userName, roleName string) error {
	u, err := m.findUser(userName)
	if err != nil {
		return err
	}
	if roleName != RootName && !m.roles.Has(role{name: roleName}) {
		return rpctypes.ErrGRPCRoleNotFound
	}
	i, found := slices.BinarySearch(u.roles, roleName)
	if found {
		return nil
	}
	u.roles = slices.Insert(slices.Clone(u.roles), i, roleName)
	m.bumpAuthRevision()
	m.users.Put(u)
	return nil
}

var markPermissionRevoked = mark.Rare(
	"a role or a permission is revoked while authentication is enabled")

func (m *Machine) revokeRole(userName, roleName string) error {
	if m.auth.enabled && userName == RootName && roleName == RootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	u, err := m.findUser(userName)
	if err != nil {
		return err
	}
	i, found := slices.BinarySearch(u.roles, roleName)
	if !found {
		return rpctypes.ErrGRPCRoleNotGranted
	}
	markPermissionRevoked.HitIf(m.auth.enabled)
	u.roles = slices.Delete(slices.Clone(u.roles), i, i+1)
	m.bumpAuthRevision()
	m.users.Put(u)
	return nil
}

func (m *Machine) addRole(name string) error {
	switch {
	case name == "":
		return rpctypes.ErrGRPCRoleEmpty
	case m.roles.Has(role{name: name}):
		return rpctypes.ErrGRPCRoleAlreadyExist
	}
	m.bumpAuthRevision()
	m.roles.Put(newRole(name, nil))
	return nil
}

func (m *Machine) findRole(name string) (role, error) {
	r, exists := m.roles.Get(role{name: name})
	if !exists {
		return r, rpctypes.ErrGRPCRoleNotFound
	}
	return r, nil
}

// deleteRole deletes a role, and revokes it from all users.
func (m *Machine) deleteRole(name string) error {
	if m.auth.enabled && name == RootName {
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	r, err := m.findRole(name)
	if err != nil {
		return err
	}
	m.roles.Delete(r)
	m.bumpAuthRevision()
	for _, u := range m.users.Rows() {
		if i, found := slices.BinarySearch(u.roles, name); found {
			u.roles = slices.Delete(slices.Clone(u.roles), i, i+1)
			m.users.Put(u)
		}
	}
	return nil
}

func (p permission) compare(o permission) int {
	return cmp.Or(cmp.Compare(p.key, o.key), cmp.Compare(p.end, o.end))
}

func (m *Machine) grantPermission(name string, perm *authpb.Permission) error {
	p := permission{kind: perm.GetPermType(), key: string(perm.GetKey()), end: string(perm.GetRangeEnd())}
	_, known := authpb.Permission_Type_name[int32(p.kind)]
	switch {
	case perm == nil:
		return rpctypes.ErrGRPCPermissionNotGiven
	case !known, p.key == "", p.end != "" && p.end != "\x00" && p.end <= p.key:
		return rpctypes.ErrGRPCInvalidAuthMgmt
	}
	r, err := m.findRole(name)
	if err != nil {
		return err
	}
	i, found := slices.BinarySearchFunc(r.permissions, p, permission.compare)
	permissions := slices.Clone(r.permissions)
	if found {
		permissions[i] = p
	} else {
		permissions = slices.Insert(permissions, i, p)
	}
	m.bumpAuthRevision()
	m.roles.Put(newRole(r.name, permissions))
	return nil
}

func (m *Machine) revokePermission(r *pb.AuthRoleRevokePermissionRequest) error {
	old, err := m.findRole(r.GetRole())
	if err != nil {
		return err
	}
	i, found := slices.BinarySearchFunc(old.permissions, permission{key: string(r.GetKey()), end: string(r.GetRangeEnd())}, permission.compare)
	if !found {
		return rpctypes.ErrGRPCPermissionNotGranted
	}
	markPermissionRevoked.HitIf(m.auth.enabled)
	m.bumpAuthRevision()
	m.roles.Put(newRole(old.name, slices.Delete(slices.Clone(old.permissions), i, i+1)))
	return nil
}
