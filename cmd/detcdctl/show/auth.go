package show

import (
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

// messageWithHeader is any API response.
type messageWithHeader interface {
	proto.Message
	GetHeader() *pb.ResponseHeader
}

// confirmation shows a success: as one line, or as the header in the fields format.
func confirmation(message messageWithHeader, format string, args ...any) Printable {
	return Printable{message: message, simple: simpleLine(format, args...), fields: headerOnly(message.GetHeader())}
}

// AuthStatus shows whether authentication is enabled.
func AuthStatus(r *pb.AuthStatusResponse) Printable {
	return Printable{
		message: r,
		simple:  simpleLine("Authentication Status: %t\nAuthRevision: %d", r.GetEnabled(), r.GetAuthRevision()),
	}
}

// UserAdd shows that a user was created.
func UserAdd(user string, r *pb.AuthUserAddResponse) Printable {
	return confirmation(r, "User %s created", user)
}

// UserDelete shows that a user was deleted.
func UserDelete(user string, r *pb.AuthUserDeleteResponse) Printable {
	return confirmation(r, "User %s deleted", user)
}

// UserChangePassword shows that a password was changed.
func UserChangePassword(r *pb.AuthUserChangePasswordResponse) Printable {
	return confirmation(r, "Password updated")
}

// UserGrantRole shows that a role was granted.
func UserGrantRole(user, role string, r *pb.AuthUserGrantRoleResponse) Printable {
	return confirmation(r, "Role %s is granted to user %s", role, user)
}

// UserRevokeRole shows that a role was revoked.
func UserRevokeRole(user, role string, r *pb.AuthUserRevokeRoleResponse) Printable {
	return confirmation(r, "Role %s is revoked from user %s", role, user)
}

// UserGet shows a user's roles.
func UserGet(user string, r *pb.AuthUserGetResponse) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			w.printf("User: %s\nRoles:", user)
			for _, role := range r.GetRoles() {
				w.printf(" %s", w.name(role))
			}
			w.line()
		},
	}
}

// UserList lists the users.
func UserList(r *pb.AuthUserListResponse) Printable {
	return Printable{message: r, simple: simpleLines(r.GetUsers())}
}

// RoleAdd shows that a role was created.
func RoleAdd(role string, r *pb.AuthRoleAddResponse) Printable {
	return confirmation(r, "Role %s created", role)
}

// RoleDelete shows that a role was deleted.
func RoleDelete(role string, r *pb.AuthRoleDeleteResponse) Printable {
	return confirmation(r, "Role %s deleted", role)
}

// RoleGrantPermission shows that a permission was granted.
func RoleGrantPermission(role string, r *pb.AuthRoleGrantPermissionResponse) Printable {
	return confirmation(r, "Role %s updated", role)
}

// RoleRevokePermission shows that a permission was revoked.
func RoleRevokePermission(role, key, end string, r *pb.AuthRoleRevokePermissionResponse) Printable {
	target := "range " + formatRange(key, end)
	if end == "" {
		target = "key " + key
	}
	return confirmation(r, "Permission of %s is revoked from role %s", target, role)
}

// RoleList lists the roles.
func RoleList(r *pb.AuthRoleListResponse) Printable {
	return Printable{
		message: r,
		simple:  simpleLines(r.GetRoles()),
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			w.WriteString(`"Roles" :`)
			for _, role := range r.GetRoles() {
				fmt.Fprintf(w, " %q", role)
			}
			w.WriteByte('\n')
		},
	}
}

// RoleGet shows a role's permissions.
func RoleGet(role string, r *pb.AuthRoleGetResponse) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			w.printf("Role %s\n", role)
			permissions := r.GetPerm()
			if role == "root" && permissions == nil { // root's permissions are implicit
				permissions = []*authpb.Permission{{PermType: authpb.Permission_READWRITE, RangeEnd: []byte{0}}}
			}
			w.line("KV Read:")
			w.permissions(permissions, authpb.Permission_READ)
			w.line("KV Write:")
			w.permissions(permissions, authpb.Permission_WRITE)
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			for _, p := range r.GetPerm() {
				w.value("PermType", " "+p.GetPermType().String())
				w.quoted("Key", p.GetKey())
				w.quoted("RangeEnd", p.GetRangeEnd())
			}
		},
	}
}

// permissions writes the permissions that include permType.
func (w *simpleWriter) permissions(all []*authpb.Permission, permType authpb.Permission_Type) {
	for _, p := range all {
		if !slices.Contains([]authpb.Permission_Type{permType, authpb.Permission_READWRITE}, p.GetPermType()) {
			continue
		}
		key, end := string(p.GetKey()), string(p.GetRangeEnd())
		switch {
		case end == "":
			w.printf("\t%s\n", w.name(key))
		case key != "" && request.PrefixEnd(key) == end:
			w.printf("\t%s (prefix %s)\n", w.name(formatRange(key, end)), w.name(key))
		default:
			w.printf("\t%s\n", w.name(formatRange(key, end)))
		}
	}
}

// formatRange formats a key range. An end of "\x00" means no upper bound.
func formatRange(key, end string) string {
	if end == "\x00" {
		return fmt.Sprintf("[%s, <open ended>", key)
	}
	return fmt.Sprintf("[%s, %s)", key, end)
}

func simpleLines(all []string) func(*simpleWriter) {
	return func(w *simpleWriter) {
		for _, line := range all {
			w.line(w.name(line))
		}
	}
}
