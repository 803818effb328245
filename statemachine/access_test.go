package statemachine

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// guarded is a state with authentication on. The user alice may read and write the keys that begin with a, and read those that begin with r; she has the password that her hash says.
type guarded struct {
	t        *testing.T
	m        *Machine
	index    uint64
	sequence uint64
}

func newGuarded(t *testing.T) *guarded {
	t.Helper()
	g := &guarded{t: t, m: New()}
	g.index++
	g.sequence++
	g.m.Apply(g.index, 1, &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: g.sequence}, Raise: format.Users}, true)
	permission := func(kind authpb.Permission_Type, key, end string) *pb.AuthRoleGrantPermissionRequest {
		return &pb.AuthRoleGrantPermissionRequest{Name: "some", Perm: &authpb.Permission{PermType: kind, Key: []byte(key), RangeEnd: []byte(end)}}
	}
	for _, r := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "h"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "some"}},
		{AuthRoleGrantPermission: permission(authpb.Permission_READWRITE, "a", "b")},
		{AuthRoleGrantPermission: permission(authpb.Permission_READ, "r", "s")},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "alice", HashedPassword: "h"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "alice", Role: "some"}},
		{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 10}},
		{LeaseGrant: &pb.LeaseGrantRequest{ID: 2, TTL: 10}},
		{Put: &pb.PutRequest{Key: []byte("a1"), Lease: 1}},
		{Put: &pb.PutRequest{Key: []byte("secret"), Lease: 2}},
		{AuthEnable: &pb.AuthEnableRequest{}},
	} {
		if err := g.apply(logentry.Caller{}, r); err != nil {
			t.Fatal(err)
		}
	}
	return g
}

// apply applies a request of a caller's, through the bytes of the log.
func (g *guarded) apply(who logentry.Caller, r *pb.InternalRaftRequest) error {
	g.t.Helper()
	who.Sign(r)
	g.index++
	g.sequence++
	e, err := logentry.Decode(logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: g.sequence}, []*pb.InternalRaftRequest{r}).Encode(g.m.Format()), format.Newest)
	if err != nil {
		g.t.Fatal(err)
	}
	results, _ := g.m.Apply(g.index, 1, e, true)
	return results[0].Err
}

// now is a caller who has just proved that it is a user.
func (g *guarded) now(user string) logentry.Caller {
	return logentry.Caller{User: user, AuthRevision: g.m.auth.revision}
}

func (g *guarded) txn(ops ...*pb.RequestOp) error {
	return g.apply(g.now("alice"), &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: ops}})
}

func putOp(p *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: p}}
}

func forbidden(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
		t.Errorf("%s: %v; want permission denied", what, err)
	}
}

func allowed(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", what, err)
	}
}

// What only members ask for is nobody's to refuse: one that has just begun writes it in an older format, and then it comes without a caller.
func TestAccess_OfAMemberThatBegins(t *testing.T) {
	g := newGuarded(t)
	allowed(t, "the cluster version", g.apply(logentry.Caller{}, &pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: "3.7.0"}}))
	allowed(t, "a member's name", g.apply(logentry.Caller{}, &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: 1, MemberAttributes: &membershippb.Attributes{Name: "one"},
	}}))
	if err := g.apply(logentry.Caller{}, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a1")}}); !errors.Is(err, rpctypes.ErrGRPCUserEmpty) {
		t.Errorf("a put by nobody: %v", err)
	}
}

// etcd did not look at the operations of a transaction within a transaction.
func TestCVE_2026_33343_NestedTransactionsAreJudged(t *testing.T) {
	g := newGuarded(t)
	nested := func(key string, depth int) *pb.RequestOp {
		op := putOp(&pb.PutRequest{Key: []byte(key)})
		for i := range depth {
			in := &pb.TxnRequest{Success: []*pb.RequestOp{op}}
			if i%2 == 1 {
				in = &pb.TxnRequest{Failure: []*pb.RequestOp{op}}
			}
			op = &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: in}}
		}
		return op
	}
	for depth := range 4 {
		allowed(t, "her own key", g.txn(nested("a2", depth)))
		forbidden(t, "another's key", g.txn(nested("secret", depth)))
	}
	compare := &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("secret")}}}
	forbidden(t, "a compare within", g.txn(&pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: compare}}))
}

// etcd looked at the key of a put in a transaction only, not at the former value that it returns, nor at the lease that it joins.
func TestCVE_2026_44283_PrevKVAndLeaseOfAPutInATransactionAreJudged(t *testing.T) {
	g := newGuarded(t)
	allowed(t, "what she may read", g.txn(putOp(&pb.PutRequest{Key: []byte("a1"), PrevKv: true, Lease: 1})))
	forbidden(t, "a lease with another's key", g.txn(putOp(&pb.PutRequest{Key: []byte("a1"), Lease: 2})))
	allowed(t, "to let her write all", g.apply(g.now("root"), &pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{
		Name: "some", Perm: &authpb.Permission{PermType: authpb.Permission_WRITE, Key: []byte("secret")},
	}}))
	allowed(t, "a key that she may write", g.txn(putOp(&pb.PutRequest{Key: []byte("secret")})))
	forbidden(t, "the former value of a key that she may write, and not read", g.txn(putOp(&pb.PutRequest{Key: []byte("secret"), PrevKv: true})))
	forbidden(t, "the same of a deletion", g.txn(&pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("secret"), PrevKv: true},
	}}))
}

// etcd rewrote the end of a range before it judged the range.
func TestCVE_2026_73499_ARangeIsJudgedAsItWasSent(t *testing.T) {
	g := newGuarded(t)
	g.m.Publish()
	a := g.m.access(g.now("alice"))
	for _, r := range []struct {
		key, end string
		may      bool
	}{
		{"a", "b", true}, {"a1", "", true}, {"a1", "a2", true},
		{"a", "\x00", false}, {"a", "b\x00", false}, {"a", "c", false}, {"\x00", "\x00", false}, {"", "\x00", false}, {"A", "a2", false},
		{"r", "s", true}, {"r", "\x00", false}, {"a", "s", false},
	} {
		err := a.Read([]byte(r.key), []byte(r.end))
		if r.may {
			allowed(t, r.key+" to "+r.end, err)
		} else {
			forbidden(t, r.key+" to "+r.end, err)
		}
	}
	forbidden(t, "a deletion of all from a on", g.apply(g.now("alice"), &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte{0}}}))
}

// What was allowed when it was sent, and is not any more at its place in the log, has no effect. What has not changed for the caller is not refused.
func TestAccess_IsJudgedAtItsPlaceInTheLog(t *testing.T) {
	g := newGuarded(t)
	before := g.now("alice")
	put := func() error { return g.apply(before, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("a1")}}) }
	change := func(r *pb.InternalRaftRequest) {
		t.Helper()
		allowed(t, "a change by root", g.apply(g.now("root"), r))
	}
	change(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "bob", HashedPassword: "h"}})
	allowed(t, "after a change that does not concern her", put())
	change(&pb.InternalRaftRequest{AuthUserRevokeRole: &pb.AuthUserRevokeRoleRequest{Name: "alice", Role: "some"}})
	forbidden(t, "after she lost the role", put())
	change(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "alice", Role: "some"}})
	allowed(t, "when she has it again", put())
	for _, r := range []*pb.InternalRaftRequest{
		{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "alice", HashedPassword: "other"}},
		{AuthUserDelete: &pb.AuthUserDeleteRequest{Name: "alice"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "alice", HashedPassword: "h"}},
	} {
		change(r)
		if err := put(); !errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) {
			t.Errorf("after %v: %v; want an invalid token", r, err)
		}
	}
}

// What members do by themselves needs no user.
func TestAccess_OfAMemberItself(t *testing.T) {
	g := newGuarded(t)
	allowed(t, "the end of a lease", g.apply(MemberCaller, &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 2}}))
	for _, c := range []struct { // the one that is allowed comes last: from then on there is a member, and only members change anything
		who  logentry.Caller
		want error
	}{{logentry.Caller{}, rpctypes.ErrGRPCUserEmpty}, {g.now("alice"), rpctypes.ErrGRPCPermissionDenied}, {MemberCaller, nil}} {
		g.index++
		g.sequence++
		change := &logentry.MemberChange{Kind: logentry.AddLearner, Member: logentry.MemberInfo{ID: 9, PeerURLs: []string{"http://a:1"}}, By: c.who}
		e, err := logentry.Decode(logentry.NewChange(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: g.sequence}, change, g.m.Format()).Encode(g.m.Format()), format.Newest)
		if err != nil {
			t.Fatal(err)
		}
		if results, _ := g.m.Apply(g.index, 1, e, true); !errors.Is(results[0].Err, c.want) {
			t.Errorf("a change of the members by %v: %v; want %v", c.who, results[0].Err, c.want)
		}
	}
}

func TestView_PasswordHashAfter(t *testing.T) {
	g := newGuarded(t) // with alice and root, whose hashes are "h"
	for _, add := range []*pb.AuthUserAddRequest{{Name: "b", HashedPassword: "of b"}, {Name: "c"}, {Name: "t", HashedPassword: "of t"}, {Name: "u"}} {
		allowed(t, "a new user", g.apply(g.now("root"), &pb.InternalRaftRequest{AuthUserAdd: add}))
	}
	v := g.m.Publish()
	for name, want := range map[string]string{"": "h", "az": "of b", "b": "of b", "c": "h", "s": "of t", "u": "h", "z": "h"} {
		if got := string(v.PasswordHashAfter(name)); got != want {
			t.Errorf("after %q: %q, want %q", name, got, want)
		}
	}
}
