package statemachine

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/internal/codec"
)

// RootName is the name of the user that must exist for authentication to be on, and of the role that may do everything.
const RootName = "root"

// user is somebody who can prove who it is.
type user struct {
	name string
	// hash is the password's, by bcrypt; empty where the user has none. Such a user proves who it is by a certificate.
	hash  []byte
	roles []string // in order
	// since is the revision of authentication at which the user was made, or had its password changed. What proved before that who it is proves nothing now.
	since uint64
}

// role is a set of permissions.
type role struct {
	name        string
	permissions []permission // by key, then range end
	// grants follows from permissions. It is kept with the role, not with its users: a role may
	// have thousands of them, and a change of it holds up everybody's writes for as long as it
	// takes.
	*grants
}

// permission lets a role read or write a range of keys, or both.
type permission struct {
	kind     authpb.Permission_Type
	key, end string // as RangeOf has them
}

func (p permission) reads() bool {
	return p.kind == authpb.Permission_READ || p.kind == authpb.Permission_READWRITE
}

func (p permission) writes() bool {
	return p.kind == authpb.Permission_WRITE || p.kind == authpb.Permission_READWRITE
}

// grants are the keys that a role lets its users read and write. They are never changed: others
// take their place.
type grants struct{ read, write auth.Ranges }

func (g *grants) reads() auth.Ranges  { return g.read }
func (g *grants) writes() auth.Ranges { return g.write }

// newRole joins the permissions of a role, so that a request is judged in a time logarithmic in
// their number.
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
	return binary.AppendUvarint(b, u.since)
}

func decodeUser(d *codec.Decoder) user {
	return user{name: d.Text(), hash: slices.Clone(d.Bytes()), roles: d.Texts(), since: d.Uvarint()}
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
	if n > uint64(len(d.Rest())) { // each takes a byte at least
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

// PasswordHashAfter is the hash of the first user after a name who has a password, in the order of names; after the last one it begins anew. It is empty where nobody has a password.
func (v *View) PasswordHashAfter(name string) (hash []byte) {
	find := func(u user) bool {
		hash = u.hash
		return len(hash) == 0
	}
	if v.users.Ascend(user{name: name}, find); len(hash) == 0 {
		v.users.Scan(find)
	}
	return hash
}
