package apiserver

import (
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// turning is a member that knows whether it is within one of its turns.
type turning struct {
	*apitest.Single
	busy atomic.Bool
}

func (w *turning) Turn(fn func(call.Replica)) bool {
	return w.Single.Turn(func(m call.Replica) {
		w.busy.Store(true)
		defer w.busy.Store(false)
		fn(m)
	})
}

func (w *turning) Ask(waits []call.Wait) {
	w.busy.Store(true)
	defer w.busy.Store(false)
	w.Single.Ask(waits)
}

// slowTokens take long to read, so that they must not be read within a turn.
type slowTokens struct {
	t     *testing.T
	of    *turning
	reads atomic.Int64
}

func (s *slowTokens) Issue(*statemachine.View, string) (string, error) { return "", nil }

func (s *slowTokens) UsesSharedKey(*statemachine.View) bool { return false }

func (s *slowTokens) Read(*statemachine.View, string) (logentry.Caller, error) {
	s.reads.Add(1)
	if s.of.busy.Load() {
		s.t.Error("a token is read within a turn of the member")
	}
	return logentry.Caller{}, nil
}

// To look at the signature of a token may take as long as many turns. Meanwhile the member would do nothing else.
func TestTokens_AreNotReadInTurns(t *testing.T) {
	w := &turning{Single: apitest.NewSingle()}
	tokens := &slowTokens{t: t, of: w}
	c := apitest.Dial(t, opened(t, w, func(c *Config) { c.Tokens = tokens }))
	ctx := metadata.AppendToOutgoingContext(apitest.TimeoutContext(t), rpctypes.TokenFieldNameGRPC, "a token")
	lease := w.Grant(1)
	before := tokens.reads.Load()
	if _, err := c.KeepAliveOnce(ctx, 1); err != nil {
		t.Error(err)
	}
	if tokens.reads.Load() == before {
		t.Error("the token was not looked at")
	}
	if _, err := v3lockpb.NewLockClient(c.ActiveConnection()).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: lease}); err != nil {
		t.Error(err)
	}
}

// As in etcd, a token that has ended begins no watch, also on a stream that it has opened. The
// watches that it has begun go on.
func TestTokens_OneThatHasEndedBeginsNoWatch(t *testing.T) {
	const ttl = time.Minute
	var passed atomic.Int64
	began := time.Now()
	now := func() time.Time { return began.Add(time.Duration(passed.Load())) }
	signed, err := token.NewJWT(token.JWTOptions{Method: "HS256", Private: []byte("k"), TTL: ttl}, now)
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]call.Tokens{"simple": token.NewSimple(7, token.NewKey([32]byte{}), ttl, now), "jwt": signed}
	for name, tokens := range kinds {
		t.Run(name, func(t *testing.T) {
			b := apitest.NewSingle()
			address := opened(t, b, func(c *Config) { c.Tokens = tokens })
			ctx := apitest.TimeoutContext(t)
			ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, enable(t, b, tokens))
			w := watched(t, ctx, address)
			w.create(&pb.WatchCreateRequest{WatchId: 1, Key: []byte("a")})

			passed.Add(int64(2 * ttl))
			late := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("b")}}
			if err := w.Send(&pb.WatchRequest{RequestUnion: late}); err != nil {
				t.Fatal(err)
			}
			if r := w.next(); !r.Canceled || r.CancelReason != rpctypes.ErrGRPCInvalidAuthToken.Error() {
				t.Errorf("a new watch: %v", r)
			}

			// A change of roles has all watches judged again.
			for _, r := range []*pb.InternalRaftRequest{
				{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "other"}},
				{Put: &pb.PutRequest{Key: []byte("a")}},
			} {
				statemachine.MemberCaller.Sign(r)
				if err := b.Apply(r).Err; err != nil {
					t.Fatal(err)
				}
			}
			if r := w.next(); r.WatchId != 1 || len(r.Events) != 1 {
				t.Errorf("the old watch: %v", r)
			}
		})
	}
}
