package statemachine_test

import (
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Whatever users, roles and permissions there are, a request is answered or refused as the naive model says.
func TestAccess_IsAsTheModelSays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		machine, naive := statemachine.New(), model.New()
		index := uint64(0)
		apply := func(e *logentry.Proposal) []statemachine.Result {
			index++
			e.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index}
			results, _ := machine.Apply(index, 1, e, true)
			return results
		}
		apply(&logentry.Proposal{Raise: format.Newest})
		ask := func(who logentry.Caller, r *pb.InternalRaftRequest) {
			who.Sign(r)
			want, wantErr := naive.Apply(r)
			e := logentry.NewBatch(logentry.Origin{}, []*pb.InternalRaftRequest{r})
			if got := apply(e)[0]; got.Err != wantErr || wantErr == nil && !proto.Equal(got.Response, want) {
				t.Fatalf("%v asks for %v\n got %v, %v\nwant %v, %v", who, r, got.Response, got.Err, want, wantErr)
			}
		}
		for _, r := range []*pb.InternalRaftRequest{
			{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "x"}},
			{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
			{AuthUserAdd: &pb.AuthUserAddRequest{Name: "u", HashedPassword: "x"}},
			{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}},
			{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}},
			{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 60}},
			{AuthEnable: &pb.AuthEnableRequest{}},
		} {
			ask(logentry.Caller{}, r)
		}
		for range rapid.IntRange(1, 40).Draw(t, "requests") {
			_, revision := naive.AuthStatus()
			who := logentry.Caller{User: rapid.SampledFrom([]string{"u", "u", "u", "v", "root", ""}).Draw(t, "user")}
			if who.User != "" {
				who.AuthRevision = revision - uint64(rapid.IntRange(0, 2).Draw(t, "age of the token"))
			}
			if rapid.IntRange(0, 2).Draw(t, "a change") == 0 {
				ask(logentry.Caller{User: "root", AuthRevision: revision}, genUserChange(t))
				continue
			}
			r := world{rev: naive.Revision(), compacted: naive.CompactRevision()}.genRequest(t)
			if r.Txn != nil && logentry.CheckTxn(r.Txn, 128) != nil || r.Put != nil && logentry.CheckPut(r.Put) != nil {
				continue // such a request is never proposed
			}
			ask(who, r)
		}
	})
}

func genUserChange(t *rapid.T) *pb.InternalRaftRequest {
	key := rapid.SampledFrom([]string{"a", "b", "c", "\x00"})
	from, end := []byte(key.Draw(t, "from")), []byte(rapid.SampledFrom([]string{"", "\x00", "b", "c", "d"}).Draw(t, "end"))
	name := rapid.SampledFrom([]string{"u", "v", "root"}).Draw(t, "name")
	role := rapid.SampledFrom([]string{"r", "s", "root"}).Draw(t, "role")
	switch rapid.IntRange(0, 11).Draw(t, "kind") {
	case 0:
		return &pb.InternalRaftRequest{AuthRoleRevokePermission: &pb.AuthRoleRevokePermissionRequest{Role: role, Key: from, RangeEnd: end}}
	case 1:
		return &pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: role}}
	case 2:
		return &pb.InternalRaftRequest{AuthUserRevokeRole: &pb.AuthUserRevokeRoleRequest{Name: name, Role: role}}
	case 3:
		return &pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, HashedPassword: "x"}}
	case 4:
		return &pb.InternalRaftRequest{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: name, HashedPassword: "y"}}
	case 5:
		return &pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: role}}
	case 6:
		return &pb.InternalRaftRequest{AuthRoleDelete: &pb.AuthRoleDeleteRequest{Role: role}}
	case 7:
		return &pb.InternalRaftRequest{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: name}}
	}
	kind := authpb.Permission_Type(rapid.IntRange(0, 2).Draw(t, "permission"))
	return &pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: &authpb.Permission{PermType: kind, Key: from, RangeEnd: end}}}
}
