package logentry

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/encoding/protowire"
)

// SigningKey is the Ed25519 public key that verifies the tokens of one process of a member.
type SigningKey [32]byte

// signingKeyField is a field number that etcd's ClusterMemberAttrSetRequest does not use.
const signingKeyField = 1000

// NewSigningKeyRequest returns the request that publishes a member's key, and leaves its attributes
// as they are. It needs format.SigningKeys.
func NewSigningKeyRequest(member MemberID, key SigningKey) *pb.InternalRaftRequest {
	r := &membershippb.ClusterMemberAttrSetRequest{Member_ID: member}
	tag := protowire.AppendTag(nil, signingKeyField, protowire.BytesType)
	r.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, key[:]))
	return &pb.InternalRaftRequest{ClusterMemberAttrSet: r}
}

// SigningKeyOf returns the key of a request that NewSigningKeyRequest has made.
func SigningKeyOf(r *membershippb.ClusterMemberAttrSetRequest) (key SigningKey, ok bool) {
	unknown := r.ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(unknown)
	if number != signingKeyField || kind != protowire.BytesType {
		return key, false
	}
	value, _ := protowire.ConsumeBytes(unknown[n:])
	if len(value) != len(key) {
		return key, false
	}
	return SigningKey(value), true
}
