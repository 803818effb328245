package apiserver

import (
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/statemachine"
)

// enable switches authentication on, and returns a token of a user who may read and write all keys.
func enable(t testing.TB, backend *apitest.Single, tokens call.Tokens) string {
	t.Helper()
	all := &authpb.Permission{PermType: authpb.READWRITE, Key: []byte{0}, RangeEnd: []byte{0}}
	for _, r := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "hash"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "root"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "app", HashedPassword: "hash"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "app"}},
		{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "app", Perm: all}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "app", Role: "app"}},
		{AuthEnable: &pb.AuthEnableRequest{}, Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "a key"}},
	} {
		statemachine.MemberCaller.Sign(r)
		if err := backend.Apply(r).Err; err != nil {
			t.Fatal(err)
		}
	}
	v := backend.AcquireView()
	defer v.Release()
	text, err := tokens.Issue(v, "app")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// BenchmarkCarry is what a call costs between its message and its answer, without the network.
func BenchmarkCarry(b *testing.B) {
	for _, who := range []string{"nobody", "user"} {
		put, get := carried(b, who == "user")
		for name, call := range map[string]func() error{"put": put, "range": get} {
			b.Run(name+"/"+who, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if err := call(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// carried are a put and a range on their way through the admitter: a user's, with authentication
// on, or nobody's.
func carried(t testing.TB, user bool) (put, get func() error) {
	backend := apitest.NewSingle()
	tokens := token.NewSimple(7, token.NewKey([32]byte{}), time.Hour, time.Now)
	all, l := linesTo(t, backend, func(c *Config) { c.Tokens = tokens }), new(line)
	if user {
		all.header.Set(rpctypes.TokenFieldNameGRPC, enable(t, backend, tokens))
	}
	key := []byte("a key that is longer than what Go keeps on a stack")
	write, read := said(t, &pb.PutRequest{Key: key, Value: make([]byte, 256)}), said(t, &pb.RangeRequest{Key: key})
	put = func() error { return all.call(l, pb.KV_Put_FullMethodName, write) }
	get = func() error { return all.call(l, pb.KV_Range_FullMethodName, read) }
	return put, get
}

// A token costs its own text, and with a put a note of who asks, in the request and in the
// proposal. To find out whose it is, and to judge the request, takes no memory.
func TestToken_TakesLittleMemory(t *testing.T) {
	put, get := carried(t, false)
	userPut, userGet := carried(t, true)
	for _, c := range []struct {
		name         string
		nobody, user func() error
		more         float64
	}{{"put", put, userPut, 2}, {"range", get, userGet, 1}} {
		count := func(call func() error) float64 {
			return testing.AllocsPerRun(1000, func() {
				if err := call(); err != nil {
					t.Fatal(err)
				}
			})
		}
		if nobody, user := count(c.nobody), count(c.user); user > nobody+c.more {
			t.Errorf("a %s takes %v allocations with a token, and %v without; want no more than %v beyond that", c.name, user, nobody, c.more)
		}
	}
}
