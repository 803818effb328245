package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// TestCallers asks what each call answers to each caller, and compares with what stock etcd answered (testdata/callers.txt, written anew with -rewrite). The answers are
// those of a cluster of one member, so that no call has to wait for another member.
func TestCallers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	conn, err := grpc.NewClient(c.members[0].client, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	s := &callersScene{t: t, conn: conn, tokens: map[string]string{}}
	s.prepare()

	path := filepath.Join("testdata", "callers.txt")
	var got strings.Builder
	got.WriteString("# What stock etcd 3.7.3 answers to each caller. callers_test.go says who they are. ok: the call was made.\n")
	for _, section := range []struct {
		title   string
		callers []string
		calls   []callOf
	}{
		{"authentication is off", []string{"nobody"}, s.calls()},
		{"authentication is on", []string{"nobody", "stranger", "guest", "reader", "writer", "worker", "root"}, s.calls()},
	} {
		if section.callers[0] == "nobody" && len(section.callers) > 1 {
			s.enable()
		}
		fmt.Fprintf(&got, "\n## %s\n", section.title)
		for _, call := range section.calls {
			fmt.Fprintf(&got, "\n%s\n", call.name)
			answers, order := map[string][]string{}, []string{}
			for _, who := range section.callers {
				answer := s.ask(who, call)
				if answers[answer] == nil {
					order = append(order, answer)
				}
				answers[answer] = append(answers[answer], who)
			}
			for _, answer := range order {
				fmt.Fprintf(&got, "  %s: %s\n", strings.Join(answers[answer], ", "), answer)
			}
		}
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	compareSections(t, got.String(), string(want))
}

// compareSections tells which calls are answered otherwise than they were.
func compareSections(t *testing.T, got, want string) {
	t.Helper()
	g, w := strings.Split(got, "\n\n"), strings.Split(want, "\n\n")
	if len(g) != len(w) {
		t.Errorf("%d calls; the recording has %d", len(g), len(w))
	}
	for i := range min(len(g), len(w)) {
		if strings.TrimSpace(g[i]) != strings.TrimSpace(w[i]) {
			t.Errorf("got:\n%s\nwant (etcd's):\n%s", g[i], w[i])
		}
	}
}

// callersScene is a cluster with these users: guest has no role; reader reads the keys that begin with app/, writer writes them, worker does both; root may do all. A stranger
// shows a token that nobody has made.
type callersScene struct {
	t      *testing.T
	conn   *grpc.ClientConn
	tokens map[string]string
}

type callOf struct {
	name string
	do   func(context.Context, grpc.ClientConnInterface) error
}

func (s *callersScene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *callersScene) prepare() {
	ctx := s.t.Context()
	a, kv, lease := pb.NewAuthClient(s.conn), pb.NewKVClient(s.conn), pb.NewLeaseClient(s.conn)
	for name, kind := range map[string]authpb.Permission_Type{"reading": authpb.Permission_READ, "writing": authpb.Permission_WRITE, "working": authpb.Permission_READWRITE} {
		_, err := a.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name})
		s.must(err)
		_, err = a.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: &authpb.Permission{PermType: kind, Key: []byte("app/"), RangeEnd: []byte("app0")}})
		s.must(err)
	}
	_, err := a.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "root"})
	s.must(err)
	for _, u := range [][2]string{{"guest", ""}, {"reader", "reading"}, {"writer", "writing"}, {"worker", "working"}, {"root", "root"}} {
		_, err := a.UserAdd(ctx, &pb.AuthUserAddRequest{Name: u[0], Password: "secret"})
		s.must(err)
		if u[1] != "" {
			_, err = a.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: u[0], Role: u[1]})
			s.must(err)
		}
	}
	for _, key := range []string{"app/a", "app/b", "other"} {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte("1")})
		s.must(err)
	}
	for id, key := range map[int64]string{101: "app/leased", 102: "other/leased"} {
		_, err := lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 10000})
		s.must(err)
		_, err = kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Lease: id})
		s.must(err)
	}
}

func (s *callersScene) enable() {
	a := pb.NewAuthClient(s.conn)
	_, err := a.AuthEnable(s.t.Context(), &pb.AuthEnableRequest{})
	s.must(err)
	for _, who := range []string{"guest", "reader", "writer", "worker", "root"} {
		resp, err := a.Authenticate(s.t.Context(), &pb.AuthenticateRequest{Name: who, Password: "secret"})
		s.must(err)
		s.tokens[who] = resp.GetToken()
	}
	s.tokens["stranger"] = "AbCdEfGhIjKlMnOp.12"
}

// ask makes a call for a caller. What it changes is put back by root, so that each caller finds the same.
func (s *callersScene) ask(who string, call callOf) string {
	ctx, cancel := context.WithTimeout(s.t.Context(), suite.Timeout())
	defer cancel()
	if token := s.tokens[who]; token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	err := call.do(ctx, s.conn)
	var ended *watchEnded
	switch {
	case errors.As(err, &ended):
		return ended.Error()
	case err != nil:
		return fmt.Sprintf("%s %q", status.Code(err), status.Convert(err).Message())
	}
	return "ok"
}

// watchEnded is what a stream said at the end of a watch.
type watchEnded struct{ reason string }

func (w *watchEnded) Error() string { return fmt.Sprintf("canceled %q", w.reason) }

// simple is a call with one answer.
func simple[C, Req, Resp any](name string, client func(grpc.ClientConnInterface) C, method func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), r Req) callOf {
	return callOf{name, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := method(client(conn), ctx, r)
		return err
	}}
}

func text(s string) []byte { return []byte(s) }

func putOf(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

func rangeOf(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func deleteOf(r *pb.DeleteRangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
}

func txnOf(r *pb.TxnRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}
}

func (s *callersScene) calls() (all []callOf) {
	add := func(c callOf) { all = append(all, c) }
	kv, lease := pb.NewKVClient, pb.NewLeaseClient
	ranges := []struct {
		name string
		r    *pb.RangeRequest
	}{
		{"app/a", &pb.RangeRequest{Key: text("app/a")}},
		{"app/a, serializable", &pb.RangeRequest{Key: text("app/a"), Serializable: true}},
		{"all of app/", &pb.RangeRequest{Key: text("app/"), RangeEnd: text("app0")}},
		{"a little more than app/", &pb.RangeRequest{Key: text("app/"), RangeEnd: text("app0\x00")}},
		{"all from app/ on", &pb.RangeRequest{Key: text("app/"), RangeEnd: []byte{0}}},
		{"all keys", &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}},
		{"app/b to app/a, which is no key", &pb.RangeRequest{Key: text("app/b"), RangeEnd: text("app/a")}},
		{"other, the count", &pb.RangeRequest{Key: text("other"), CountOnly: true}},
		{"no key", &pb.RangeRequest{}},
	}
	for _, r := range ranges {
		add(simple("Range of "+r.name, kv, pb.KVClient.Range, r.r))
	}
	for _, r := range ranges[2:6] {
		add(callOf{"RangeStream of " + r.name, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			stream, err := kv(conn).RangeStream(ctx, r.r)
			for err == nil {
				_, err = stream.Recv()
			}
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return err
		}})
	}
	puts := []struct {
		name string
		r    *pb.PutRequest
	}{
		{"app/a", &pb.PutRequest{Key: text("app/a"), Value: text("2")}},
		{"app/a with the former value", &pb.PutRequest{Key: text("app/a"), Value: text("2"), PrevKv: true}},
		{"app/a that keeps its value", &pb.PutRequest{Key: text("app/a"), IgnoreValue: true}},
		{"app/a with the lease of app/leased", &pb.PutRequest{Key: text("app/a"), Lease: 101}},
		{"app/a with the lease of other/leased", &pb.PutRequest{Key: text("app/a"), Lease: 102}},
		{"app/a with a lease that there is not", &pb.PutRequest{Key: text("app/a"), Lease: 103}},
		{"other", &pb.PutRequest{Key: text("other"), Value: text("2")}},
	}
	for _, r := range puts {
		add(simple("Put of "+r.name, kv, pb.KVClient.Put, r.r))
	}
	deletes := []struct {
		name string
		r    *pb.DeleteRangeRequest
	}{
		{"app/c", &pb.DeleteRangeRequest{Key: text("app/c")}},
		{"app/c with the former value", &pb.DeleteRangeRequest{Key: text("app/c"), PrevKv: true}},
		{"all from app/c to app0", &pb.DeleteRangeRequest{Key: text("app/c"), RangeEnd: text("app/d")}},
		{"other/c", &pb.DeleteRangeRequest{Key: text("other/c")}},
	}
	for _, r := range deletes {
		add(simple("DeleteRange of "+r.name, kv, pb.KVClient.DeleteRange, r.r))
	}
	equal := func(key string) *pb.Compare {
		return &pb.Compare{Key: text(key), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: 0}}
	}
	for _, r := range []struct {
		name string
		r    *pb.TxnRequest
	}{
		{"nothing", &pb.TxnRequest{}},
		{"a compare of app/a", &pb.TxnRequest{Compare: []*pb.Compare{equal("app/a")}}},
		{"a compare of other", &pb.TxnRequest{Compare: []*pb.Compare{equal("other")}}},
		{"a range of app/a", &pb.TxnRequest{Success: []*pb.RequestOp{rangeOf(ranges[0].r)}}},
		{"a range of other", &pb.TxnRequest{Success: []*pb.RequestOp{rangeOf(&pb.RangeRequest{Key: text("other")})}}},
		{"a range of other in the branch not taken", &pb.TxnRequest{Failure: []*pb.RequestOp{rangeOf(&pb.RangeRequest{Key: text("other")})}}},
		{"a put of app/a", &pb.TxnRequest{Success: []*pb.RequestOp{putOf(puts[0].r)}}},
		{"a put of app/a with the former value", &pb.TxnRequest{Success: []*pb.RequestOp{putOf(puts[1].r)}}},
		{"a put of app/a with the lease of other/leased", &pb.TxnRequest{Success: []*pb.RequestOp{putOf(puts[4].r)}}},
		{"a put of other in the branch not taken", &pb.TxnRequest{Failure: []*pb.RequestOp{putOf(puts[6].r)}}},
		{"a delete of app/c", &pb.TxnRequest{Success: []*pb.RequestOp{deleteOf(deletes[0].r)}}},
		{"a delete of app/c with the former value", &pb.TxnRequest{Success: []*pb.RequestOp{deleteOf(deletes[1].r)}}},
		{"a transaction with a put of app/a", &pb.TxnRequest{Success: []*pb.RequestOp{txnOf(&pb.TxnRequest{Success: []*pb.RequestOp{putOf(puts[0].r)}})}}},
		{"a transaction with a put of other", &pb.TxnRequest{Success: []*pb.RequestOp{txnOf(&pb.TxnRequest{Success: []*pb.RequestOp{putOf(puts[6].r)}})}}},
		{"a transaction with a range of other", &pb.TxnRequest{Success: []*pb.RequestOp{txnOf(&pb.TxnRequest{Success: []*pb.RequestOp{rangeOf(&pb.RangeRequest{Key: text("other")})}})}}},
		{"a transaction that compares other", &pb.TxnRequest{Success: []*pb.RequestOp{txnOf(&pb.TxnRequest{Compare: []*pb.Compare{equal("other")}})}}},
	} {
		add(simple("Txn of "+r.name, kv, pb.KVClient.Txn, r.r))
	}
	add(simple("Compact of a future revision", kv, pb.KVClient.Compact, &pb.CompactionRequest{Revision: 1 << 40}))

	add(simple("LeaseGrant", lease, pb.LeaseClient.LeaseGrant, &pb.LeaseGrantRequest{TTL: 100}))
	for name, id := range leasesOf() {
		add(simple("LeaseTimeToLive of "+name, lease, pb.LeaseClient.LeaseTimeToLive, &pb.LeaseTimeToLiveRequest{ID: id}))
		add(simple("LeaseTimeToLive with keys of "+name, lease, pb.LeaseClient.LeaseTimeToLive, &pb.LeaseTimeToLiveRequest{ID: id, Keys: true}))
		add(callOf{"LeaseKeepAlive of " + name, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			stream, err := lease(conn).LeaseKeepAlive(ctx)
			if err == nil {
				err = stream.Send(&pb.LeaseKeepAliveRequest{ID: id})
			}
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		}})
	}
	add(simple("LeaseLeases", lease, pb.LeaseClient.LeaseLeases, &pb.LeaseLeasesRequest{}))
	add(callOf{"LeaseRevoke of a lease with app/revoked", s.revoke("app/revoked")})
	add(callOf{"LeaseRevoke of a lease with other/revoked", s.revoke("other/revoked")})

	for _, w := range []struct {
		name string
		r    *pb.WatchCreateRequest
	}{
		{"app/a", &pb.WatchCreateRequest{Key: text("app/a")}},
		{"all of app/", &pb.WatchCreateRequest{Key: text("app/"), RangeEnd: text("app0")}},
		{"all from app/ on", &pb.WatchCreateRequest{Key: text("app/"), RangeEnd: []byte{0}}},
		{"all keys", &pb.WatchCreateRequest{RangeEnd: []byte{0}}},
		{"other", &pb.WatchCreateRequest{Key: text("other")}},
	} {
		add(callOf{"Watch of " + w.name, watchOnce(w.r)})
	}

	add(s.lock("Lock and Unlock of app/lock", "app/lock"))
	add(s.lock("Lock and Unlock of other/lock", "other/lock"))
	add(simple("Election.Leader of app/nobody", v3electionpb.NewElectionClient, v3electionpb.ElectionClient.Leader, &v3electionpb.LeaderRequest{Name: text("app/nobody")}))
	add(simple("Election.Leader of other/nobody", v3electionpb.NewElectionClient, v3electionpb.ElectionClient.Leader, &v3electionpb.LeaderRequest{Name: text("other/nobody")}))
	return append(all, s.administration()...)
}

// leasesOf yields the leases of the scene, in order.
func leasesOf() func(func(string, int64) bool) {
	return func(yield func(string, int64) bool) {
		_ = yield("the lease of app/leased", 101) && yield("the lease of other/leased", 102) && yield("a lease that there is not", 103)
	}
}

// asRoot is a context for what the scene needs between calls.
func (s *callersScene) asRoot() context.Context {
	ctx := s.t.Context()
	if token := s.tokens["root"]; token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	return ctx
}

// revoke ends a lease that root has made for it.
func (s *callersScene) revoke(key string) func(context.Context, grpc.ClientConnInterface) error {
	return func(ctx context.Context, conn grpc.ClientConnInterface) error {
		l := pb.NewLeaseClient(conn)
		granted, err := l.LeaseGrant(s.asRoot(), &pb.LeaseGrantRequest{TTL: 1000})
		s.must(err)
		_, err = pb.NewKVClient(conn).Put(s.asRoot(), &pb.PutRequest{Key: text(key), Lease: granted.GetID()})
		s.must(err)
		_, err = l.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: granted.GetID()})
		if err != nil {
			_, rootErr := l.LeaseRevoke(s.asRoot(), &pb.LeaseRevokeRequest{ID: granted.GetID()})
			s.must(rootErr)
		}
		return err
	}
}

// lock takes a lock with a lease of its own, and gives it back.
func (s *callersScene) lock(name, lock string) callOf {
	return callOf{name, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		granted, err := pb.NewLeaseClient(conn).LeaseGrant(s.asRoot(), &pb.LeaseGrantRequest{TTL: 1000})
		s.must(err)
		held, err := v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: text(lock), Lease: granted.GetID()})
		if err == nil {
			_, err = v3lockpb.NewLockClient(conn).Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.GetKey()})
		}
		_, rootErr := pb.NewLeaseClient(conn).LeaseRevoke(s.asRoot(), &pb.LeaseRevokeRequest{ID: granted.GetID()})
		s.must(rootErr)
		return err
	}}
}

// watchOnce creates a watch. It is well when there is a word that it is created, and none at once that it is canceled.
func watchOnce(r *pb.WatchCreateRequest) func(context.Context, grpc.ClientConnInterface) error {
	return func(ctx context.Context, conn grpc.ClientConnInterface) error {
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		if err != nil {
			return err
		}
		if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}); err != nil {
			return err
		}
		resp, err := stream.Recv()
		if err == nil && resp.GetCanceled() {
			return &watchEnded{resp.GetCancelReason()}
		}
		return err
	}
}

func (s *callersScene) administration() (all []callOf) {
	add := func(c callOf) { all = append(all, c) }
	m, c, a := pb.NewMaintenanceClient, pb.NewClusterClient, pb.NewAuthClient
	add(simple("Status", m, pb.MaintenanceClient.Status, &pb.StatusRequest{}))
	add(simple("Alarm, to list", m, pb.MaintenanceClient.Alarm, &pb.AlarmRequest{}))
	add(simple("Alarm, to end one that is not there", m, pb.MaintenanceClient.Alarm, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 7}))
	add(simple("Hash", m, pb.MaintenanceClient.Hash, &pb.HashRequest{}))
	add(simple("HashKV", m, pb.MaintenanceClient.HashKV, &pb.HashKVRequest{}))
	add(simple("MoveLeader to nobody", m, pb.MaintenanceClient.MoveLeader, &pb.MoveLeaderRequest{TargetID: 7}))
	add(simple("Downgrade, to validate", m, pb.MaintenanceClient.Downgrade, &pb.DowngradeRequest{Action: pb.DowngradeRequest_VALIDATE, Version: "3.6"}))
	add(simple("Downgrade, to cancel", m, pb.MaintenanceClient.Downgrade, &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}))
	add(simple("MemberList", c, pb.ClusterClient.MemberList, &pb.MemberListRequest{}))
	add(simple("MemberList, linearizable", c, pb.ClusterClient.MemberList, &pb.MemberListRequest{Linearizable: true}))
	add(simple("MemberAdd without a URL", c, pb.ClusterClient.MemberAdd, &pb.MemberAddRequest{PeerURLs: []string{"nonsense"}}))
	add(simple("MemberRemove of nobody", c, pb.ClusterClient.MemberRemove, &pb.MemberRemoveRequest{ID: 7}))
	add(simple("MemberUpdate of nobody", c, pb.ClusterClient.MemberUpdate, &pb.MemberUpdateRequest{ID: 7, PeerURLs: []string{"http://127.0.0.1:1"}}))
	add(simple("MemberPromote of nobody", c, pb.ClusterClient.MemberPromote, &pb.MemberPromoteRequest{ID: 7}))

	add(simple("AuthStatus", a, pb.AuthClient.AuthStatus, &pb.AuthStatusRequest{}))
	add(simple("Authenticate with a wrong password", a, pb.AuthClient.Authenticate, &pb.AuthenticateRequest{Name: "guest", Password: "wrong"}))
	add(simple("Authenticate of an unknown user", a, pb.AuthClient.Authenticate, &pb.AuthenticateRequest{Name: "unknown", Password: "wrong"}))
	add(simple("UserList", a, pb.AuthClient.UserList, &pb.AuthUserListRequest{}))
	add(simple("UserGet of reader", a, pb.AuthClient.UserGet, &pb.AuthUserGetRequest{Name: "reader"}))
	add(simple("UserGet of an unknown user", a, pb.AuthClient.UserGet, &pb.AuthUserGetRequest{Name: "unknown"}))
	add(simple("UserAdd without a name", a, pb.AuthClient.UserAdd, &pb.AuthUserAddRequest{}))
	add(simple("UserAdd of guest, who exists", a, pb.AuthClient.UserAdd, &pb.AuthUserAddRequest{Name: "guest", Password: "secret"}))
	add(simple("UserDelete of an unknown user", a, pb.AuthClient.UserDelete, &pb.AuthUserDeleteRequest{Name: "unknown"}))
	add(simple("UserChangePassword of an unknown user", a, pb.AuthClient.UserChangePassword, &pb.AuthUserChangePasswordRequest{Name: "unknown", Password: "secret"}))
	add(simple("UserGrantRole of an unknown role", a, pb.AuthClient.UserGrantRole, &pb.AuthUserGrantRoleRequest{User: "guest", Role: "unknown"}))
	add(simple("UserGrantRole to an unknown user", a, pb.AuthClient.UserGrantRole, &pb.AuthUserGrantRoleRequest{User: "unknown", Role: "reading"}))
	add(simple("UserGrantRole of a role that the user has", a, pb.AuthClient.UserGrantRole, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	add(simple("UserRevokeRole of a role that the user has not", a, pb.AuthClient.UserRevokeRole, &pb.AuthUserRevokeRoleRequest{Name: "guest", Role: "reading"}))
	add(simple("RoleList", a, pb.AuthClient.RoleList, &pb.AuthRoleListRequest{}))
	add(simple("RoleGet of reading", a, pb.AuthClient.RoleGet, &pb.AuthRoleGetRequest{Role: "reading"}))
	add(simple("RoleGet of an unknown role", a, pb.AuthClient.RoleGet, &pb.AuthRoleGetRequest{Role: "unknown"}))
	add(simple("RoleAdd of reading, which exists", a, pb.AuthClient.RoleAdd, &pb.AuthRoleAddRequest{Name: "reading"}))
	add(simple("RoleAdd without a name", a, pb.AuthClient.RoleAdd, &pb.AuthRoleAddRequest{}))
	add(simple("RoleDelete of an unknown role", a, pb.AuthClient.RoleDelete, &pb.AuthRoleDeleteRequest{Role: "unknown"}))
	add(simple("RoleGrantPermission of nothing", a, pb.AuthClient.RoleGrantPermission, &pb.AuthRoleGrantPermissionRequest{Name: "reading"}))
	add(simple("RoleGrantPermission to an unknown role", a, pb.AuthClient.RoleGrantPermission, &pb.AuthRoleGrantPermissionRequest{Name: "unknown", Perm: &authpb.Permission{Key: text("a")}}))
	add(simple("RoleRevokePermission that the role has not", a, pb.AuthClient.RoleRevokePermission, &pb.AuthRoleRevokePermissionRequest{Role: "reading", Key: text("a")}))
	return all
}
