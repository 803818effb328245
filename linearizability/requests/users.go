package requests

import (
	"cmp"
	"encoding/base64"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// invariantAccess is violated by a call that was wrongly allowed or denied.
const invariantAccess = "everybody may do what the permissions say, and nothing else"

// isAuthWrite reports whether a request changes users, roles or whether authentication is enabled.
func isAuthWrite(m proto.Message) bool {
	switch m.(type) {
	case *pb.AuthEnableRequest, *pb.AuthDisableRequest, *pb.AuthUserAddRequest, *pb.AuthUserDeleteRequest, *pb.AuthUserChangePasswordRequest, *pb.AuthUserGrantRoleRequest,
		*pb.AuthUserRevokeRoleRequest, *pb.AuthRoleAddRequest, *pb.AuthRoleDeleteRequest, *pb.AuthRoleGrantPermissionRequest, *pb.AuthRoleRevokePermissionRequest:
		return true
	}
	return false
}

var internalRequestFields = (&pb.InternalRaftRequest{}).ProtoReflect().Descriptor().Fields()

// wrapAuthWrite returns an auth write in its logged form.
func wrapAuthWrite(m proto.Message) *pb.InternalRaftRequest {
	switch r := m.(type) {
	case *pb.AuthUserAddRequest:
		add := &pb.AuthUserAddRequest{Name: r.GetName(), Options: r.GetOptions()}
		if !r.GetOptions().GetNoPassword() {
			add.HashedPassword = cmp.Or(hashFor(r.GetPassword(), r.GetHashedPassword()), model.HashPassword(""))
		}
		m = add
	case *pb.AuthUserChangePasswordRequest:
		hash := hashFor(r.GetPassword(), r.GetHashedPassword())
		m = &pb.AuthUserChangePasswordRequest{Name: r.GetName(), HashedPassword: hash}
	}
	in := &pb.InternalRaftRequest{}
	for i := range internalRequestFields.Len() {
		if f := internalRequestFields.Get(i); f.Message() == m.ProtoReflect().Descriptor() {
			in.ProtoReflect().Set(f, protoreflect.ValueOfMessage(m.ProtoReflect()))
		}
	}
	return in
}

// hashFor returns a request's password hash, or "" if it has neither password nor hash.
func hashFor(password, hashedPassword string) string {
	if password != "" {
		return model.HashPassword(password)
	}
	hash, _ := base64.StdEncoding.DecodeString(hashedPassword) // invalid ones never reach the log
	return string(hash)
}

// matchable returns a hash if some password matches it, and else "".
func matchable(hash string) string {
	if strings.HasPrefix(hash, model.HashPassword("")) {
		return hash
	}
	return ""
}

// unwrapAuthWrite returns the auth write inside a logged request, or nil.
func unwrapAuthWrite(r *pb.InternalRaftRequest) (found proto.Message) {
	if r.LeaseCheckpoint != nil {
		return nil // checkpoints are frequent, and reflection is slow
	}
	r.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Message() != nil && isAuthWrite(v.Message().Interface()) {
			found = v.Message().Interface()
		}
		return found == nil
	})
	return found
}

// withoutSecrets omits the values that a member chooses: the token key, and the form of a hash that
// no password matches. Other hashes stay, so the log must hold the requested password.
func withoutSecrets(r *pb.InternalRaftRequest) *pb.InternalRaftRequest {
	if r.Authenticate == nil && r.AuthUserAdd == nil && r.AuthUserChangePassword == nil {
		return r
	}
	r = proto.CloneOf(r)
	r.Authenticate = nil
	if a := r.AuthUserAdd; a != nil {
		a.HashedPassword = matchable(a.HashedPassword)
	}
	if c := r.AuthUserChangePassword; c != nil {
		c.HashedPassword = matchable(c.HashedPassword)
	}
	return r
}

// isAuthError reports whether err is an authentication or permission error.
func isAuthError(err error) bool {
	return containsError([]error{rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCPermissionDenied}, err)
}

// isEquivalentAuthError reports whether o's error may replace the model's. A member that has not
// learned that authentication is enabled again treats a stale token as missing.
func isEquivalentAuthError(o *observed.Operation, want error) bool {
	return o.Caller.User != "" && containsError([]error{rpctypes.ErrGRPCInvalidAuthToken}, want) && containsError([]error{rpctypes.ErrGRPCUserEmpty}, o.Err)
}
