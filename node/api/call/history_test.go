package call_test

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

func askHistory(g *call.Admitter, c *fakeCluster, user string, r *inspectpb.HistoryRequest) (resp *inspectpb.HistoryResponse, err error) {
	err = errors.New("no answer")
	call.Do(g, c.members[0], call.Caller{Token: user}, &call.History, r, func(answer *inspectpb.HistoryResponse, _ *call.Outcome, e error) { resp, err = answer, e })
	c.settle()
	return resp, err
}

// Whoever may read a key is told who has written it. Where they were only root is told, or anybody while
// authentication is off.
func TestHistory_WhoIsToldWhat(t *testing.T) {
	g, c := newAdmitter(), newCluster(t, 1)
	put := func(user, value string) {
		r := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k"), Value: []byte(value)}}
		logentry.Caller{User: user, AuthRevision: statemachine.CertAuthRevision}.Sign(r)
		if res := c.append(r); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	put("cert.example", "1")
	c.delete("k")
	if resp, err := askHistory(g, c, "", &inspectpb.HistoryRequest{Key: []byte("k")}); err != nil || len(resp.Versions) != 2 || resp.Versions[0].Author.GetAddress() != clientAddress {
		t.Errorf("while authentication is off: %v, %v", resp, err)
	}
	c.users(g)
	put("root", "22")
	want := &inspectpb.HistoryResponse{Revision: 4, Versions: []*inspectpb.KeyVersion{
		{ModRevision: 4, CreateRevision: 4, Version: 1, Value: []byte("22"), Author: &inspectpb.Author{User: "root", Address: clientAddress, UnixMs: 8000}},
		{ModRevision: 3, Deleted: true, Author: &inspectpb.Author{Address: clientAddress, UnixMs: 3000}},
		{ModRevision: 2, CreateRevision: 2, Version: 1, Value: []byte("1"), Author: &inspectpb.Author{User: "cert.example", Address: clientAddress, UnixMs: 2000}},
	}}
	if resp, err := askHistory(g, c, "root", &inspectpb.HistoryRequest{Key: []byte("k")}); err != nil || !proto.Equal(resp, want) {
		t.Errorf("root is told %v, %v\nwant %v", resp, err, want)
	}
	if resp, err := askHistory(g, c, "guest", &inspectpb.HistoryRequest{Key: []byte("k")}); !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
		t.Errorf("who may not read the key is told %v, %v", resp, err)
	}
	for _, r := range []*pb.InternalRaftRequest{
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "reader"}},
		{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "reader", Perm: &authpb.Permission{Key: []byte("k")}}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "guest", Role: "reader"}},
	} {
		statemachine.MemberCaller.Sign(r)
		if res := c.append(r); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	c.settle()
	for _, v := range want.Versions {
		v.Author.Address = ""
	}
	want.Versions = want.Versions[1:2]
	want.More = true
	if resp, err := askHistory(g, c, "guest", &inspectpb.HistoryRequest{Key: []byte("k"), Before: 4, Limit: 1}); err != nil || !proto.Equal(resp, want) {
		t.Errorf("who may read the key is told %v, %v\nwant %v", resp, err, want)
	}
	if _, err := askHistory(g, c, "root", &inspectpb.HistoryRequest{}); !errors.Is(err, rpctypes.ErrGRPCEmptyKey) {
		t.Errorf("without a key: %v", err)
	}
}
