package requests

import (
	"cmp"
	"encoding/base64"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/model"
)

// invariantAccess is broken by a call that was allowed or refused, and it had to be the other way round.
const invariantAccess = "everybody may do what the permissions say, and nothing else"

// isAuthWrite says whether a request is about users, roles, or whether authentication is on, and goes through the log.
func isAuthWrite(m proto.Message) bool {
	switch m.(type) {
	case *pb.AuthEnableRequest, *pb.AuthDisableRequest, *pb.AuthUserAddRequest, *pb.AuthUserDeleteRequest, *pb.AuthUserChangePasswordRequest, *pb.AuthUserGrantRoleRequest,
		*pb.AuthUserRevokeRoleRequest, *pb.AuthRoleAddRequest, *pb.AuthRoleDeleteRequest, *pb.AuthRoleGrantPermissionRequest, *pb.AuthRoleRevokePermissionRequest:
		return true
	}
	return false
}

var internalRequestFields = (&pb.InternalRaftRequest{}).ProtoReflect().Descriptor().Fields()

// wrapAuthWrite is such a request as it stands in the log.
func wrapAuthWrite(m proto.Message) *pb.InternalRaftRequest {
	switch r := m.(type) {
	case *pb.AuthUserAddRequest:
		add := &pb.AuthUserAddRequest{Name: r.GetName(), Options: r.GetOptions()}
		if !r.GetOptions().GetNoPassword() {
			add.HashedPassword = cmp.Or(hashFor(r.GetPassword(), r.GetHashedPassword()), model.HashOf(""))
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

// hashFor is the hash that a request asks for; empty if it has neither a password nor a hash.
func hashFor(password, hashedPassword string) string {
	if password != "" {
		return model.HashOf(password)
	}
	hash, _ := base64.StdEncoding.DecodeString(hashedPassword) // invalid ones never reach the log
	return string(hash)
}

// matchable returns a hash if some password matches it, and else "".
func matchable(hash string) string {
	if strings.HasPrefix(hash, model.HashOf("")) {
		return hash
	}
	return ""
}

// unwrapAuthWrite is such a request inside one of the log's; nil if there is none.
func unwrapAuthWrite(r *pb.InternalRaftRequest) (found proto.Message) {
	if r.LeaseCheckpoint != nil {
		return nil // it is frequent, and the search takes long
	}
	r.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Message() != nil && isAuthWrite(v.Message().Interface()) {
			found = v.Message().Interface()
		}
		return found == nil
	})
	return found
}

// withoutSecrets leaves out what a member chooses: the key for tokens, and the form of a hash that
// no password matches. Other hashes stay, so the log must hold the password that was requested.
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

// isAuthError says whether an error is about who the caller is, or what it may do.
func isAuthError(err error) bool {
	return containsError([]error{rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCPermissionDenied}, err)
}

// isEquivalentAuthError says whether a refusal is as good as the one that the model has. A member that has not heard that authentication is on again takes an outdated token for none.
func isEquivalentAuthError(o *linearizability.Operation, want error) bool {
	return o.By.User != "" && containsError([]error{rpctypes.ErrGRPCInvalidAuthToken}, want) && containsError([]error{rpctypes.ErrGRPCUserEmpty}, o.Err)
}
