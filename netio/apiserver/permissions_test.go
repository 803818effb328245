package apiserver

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/statemachine"
)

// enableAuth adds the users root and guest, with the passwords r and g, and turns authentication on.
func enableAuth(t *testing.T, b *apitest.Single) {
	t.Helper()
	for _, r := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "hash of r"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "guest", HashedPassword: "hash of g"}},
		{AuthEnable: &pb.AuthEnableRequest{}, Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "key"}},
	} {
		statemachine.MemberCaller.Sign(r)
		if result := b.Apply(r); result.Err != nil {
			t.Fatal(result.Err)
		}
	}
}

// etcd did not ask who makes some calls: MemberList, Alarm, those about leases, Compact. So every method that is served is called here by nobody, and by a user without any role. Who adds a
// method that is for one of them has to say so.
func TestCVE_2026_33413_EveryCallIsJudged(t *testing.T) {
	forAll := map[string]bool{"AuthStatus": true, "Authenticate": true}
	forUsers := map[string]bool{"Status": true, "MemberList": true, "Alarm": true, "LeaseGrant": true, "LeaseRevoke": true, "LeaseKeepAlive": true,
		"Activity": true, "Find": true, "Usage": true} // they tell of keys only what the caller may read
	b := apitest.NewSingle()
	b.Grant(7)
	b.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("e/7"), Lease: 7}})
	b.Grant(70)
	enableAuth(t, b)
	srv, address := openedServer(t, b, func(c *Config) { c.Tokens = token.NewSimple(7, token.NewKey([32]byte{}), time.Hour, time.Now) })
	defer closed(srv, t.Context())
	conn, ctx := bare(t, address), apitest.TimeoutContext(t)
	login, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "guest", Password: "g"})
	if err != nil {
		t.Fatal(err)
	}
	guest := metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.GetToken())
	judged := 0
	for _, m := range apiMethods(srv.conns) {
		request := sampleRequests[m.name]
		switch m.name {
		case "Watch": // refused in its first answer: see TestCallers in internal/e2e
			continue
		case "LeaseRevoke", "LeaseKeepAlive": // of the lease 70, which has no keys, all users may say something
			continue
		}
		err := m.ask(ctx, conn, request)
		if status.Code(err) == codes.Unimplemented {
			continue
		}
		judged++
		if refused := err != nil && strings.HasSuffix(err.Error(), "user name is empty"); refused == forAll[m.name] {
			t.Errorf("%s answers nobody: %v", m.full(), err)
		}
		err = m.ask(guest, conn, request)
		allowed := forAll[m.name] || forUsers[m.name] && m.service != "detcd.v1.Shadow"
		if refused := err != nil && strings.HasSuffix(err.Error(),
			"permission denied"); refused == allowed {
			t.Errorf("%s answers a user without a role: %v", m.full(), err)
		}
	}
	if judged < 40 {
		t.Errorf("only %d methods were called", judged)
	}
	for _, id := range []int64{7, 70} {
		want := codes.PermissionDenied
		if id == 70 {
			want = codes.OK
		}
		if _, err := pb.NewLeaseClient(conn).LeaseRevoke(guest, &pb.LeaseRevokeRequest{ID: id}); status.Code(err) != want {
			t.Errorf("a user without a role revokes lease %d: %v; want %v", id, err, want)
		}
		if _, err := pb.NewLeaseClient(conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id}); !strings.HasSuffix(status.Convert(err).Message(), "user name is empty") {
			t.Errorf("nobody revokes lease %d: %v", id, err)
		}
	}
}

// Who observes an election hears at once that it may not see it any more. Nothing has to happen in the election for that.
func TestObserve_EndsWithTheRightToSeeTheElection(t *testing.T) {
	for _, loses := range []*pb.InternalRaftRequest{
		{AuthUserRevokeRole: &pb.AuthUserRevokeRoleRequest{Name: "app", Role: "app"}},
		{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: "app"}},
	} {
		b := apitest.NewSingle()
		b.Put("e/1", "leads")
		tokens := token.NewSimple(7, token.NewKey([32]byte{}), time.Hour, time.Now)
		elections := v3electionpb.NewElectionClient(bare(t, opened(t, b, func(c *Config) { c.Tokens = tokens })))
		ctx := metadata.AppendToOutgoingContext(apitest.TimeoutContext(t), rpctypes.TokenFieldNameGRPC, enable(t, b, tokens))
		stream, err := elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := stream.Recv(); err != nil || string(got.GetKv().GetValue()) != "leads" {
			t.Fatalf("%v, %v", got, err)
		}
		statemachine.MemberCaller.Sign(loses)
		if result := b.Apply(loses); result.Err != nil {
			t.Fatal(result.Err)
		}
		if got, err := stream.Recv(); err == nil || ctx.Err() != nil {
			t.Errorf("after %v: %v, %v; want the end of the stream", loses, got, err)
		}
	}
}
