package etcddir

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// In etcd's WAL, an empty password locks a user out only until the next change, and a change with
// invalid base64 has no effect.
func TestOpen_PasswordChangesWithoutAValidHash(t *testing.T) {
	change := func(hash string) *pb.InternalRaftRequest {
		r := &pb.AuthUserChangePasswordRequest{Name: "ann", HashedPassword: hash}
		return &pb.InternalRaftRequest{AuthUserChangePassword: r}
	}
	add := &pb.AuthUserAddRequest{Name: "ann", HashedPassword: "b2xk"}
	_, v := read(t, written(t,
		&pb.InternalRaftRequest{AuthUserAdd: add}, change(""), change("bmV3"), change("$")))
	if hash, _ := v.PasswordHash("ann"); string(hash) != "new" {
		t.Errorf("the hash is %q, want %q", hash, "new")
	}
}
