package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// nextEvents returns the next events of a watch, or the error that ends it.
func nextEvents(t testing.TB, watch clientv3.WatchChan) ([]*clientv3.Event, error) {
	t.Helper()
	return begin(t, "a watch", func(context.Context) ([]*clientv3.Event, error) {
		for r := range watch {
			if r.Err() != nil || len(r.Events) > 0 {
				return r.Events, r.Err()
			}
		}
		return nil, errors.New("the channel closed with no error")
	}).result()
}

func wantEvent(t testing.TB, watch clientv3.WatchChan, revision int64) {
	t.Helper()
	if events, err := nextEvents(t, watch); err != nil || events[0].Kv.ModRevision != revision {
		t.Fatalf("got %v and error %v, want the event of revision %d", events, err, revision)
	}
}

// clientWith returns a client of a whole cluster, with the credentials of config.
func clientWith(t *testing.T, c *cluster, config clientv3.Config) *clientv3.Client {
	config.Endpoints = endpoints(c.members)
	config.DialTimeout = suite.Timeout()
	config.Logger = zap.NewNop()
	client := must[*clientv3.Client](t)(clientv3.New(config))
	t.Cleanup(func() { client.Close() })
	return client
}

var (
	rootLogin  = clientv3.Config{Username: "root", Password: "root-word"}
	aliceLogin = clientv3.Config{Username: "alice", Password: "alice-word"}
)

func TestAuth_AdministrationKeepsWatches(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c, ctx := startCluster(t, 3, "--bcrypt-cost=4"), t.Context()
	root, alice := clientWith(t, c, rootLogin), clientWith(t, c, aliceLogin)
	quiet := alice.Watch(ctx, "app/quiet")
	put(t, root, "app/busy", "before the watches")
	noError(t, errorOf(root.Compact(ctx, put(t, root, "other", ""))))
	for _, m := range c.members { // none may create a watch before it has applied that
		noError(t, errorOf(newClient(t, m).Get(ctx, "other")))
	}
	busy := []clientv3.WatchChan{alice.Watch(ctx, "app/busy")}
	for range 7 {
		busy = append(busy, clientWith(t, c, aliceLogin).Watch(ctx, "app/busy"))
	}

	enableAuth(t, root, aliceLogin.Password)
	for range 20 {
		for range 3 { // a change may also come between the login and the new watch
			noError(t, errorOf(root.UserChangePassword(ctx, "alice", aliceLogin.Password)))
		}
		revision := put(t, root, "app/busy", "")
		for _, watch := range busy {
			wantEvent(t, watch, revision)
		}
	}
	wantEvent(t, quiet, put(t, root, "app/quiet", ""))
}

func TestAuth_AWatchOutlastsALoginWithoutQuorum(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t) // etcd's watch fails
	c := startCluster(t, 2)
	client := clientWith(t, &cluster{members: c.members[:1]}, aliceLogin)
	watch := client.Watch(t.Context(), "k")
	client.SetEndpoints(endpoints(c.members)...) // the stream stays
	c.members[0].kill()
	time.Sleep(300 * time.Millisecond)
	c.members[1].stop() // with the new stream's login in flight
	c.startAll()
	wantEvent(t, watch, put(t, newClient(t, c.members...), "k", ""))
}

// clientv3 can deadlock if it resumes watches that are all refused, so it must not resume these.
// But it must when authentication begins, as its password may give more than its certificate.
func TestAuth_OnlyWatchesThatMayContinueAreResumed(t *testing.T) {
	t.Parallel()
	ownFiles(t) // etcd's watches continue
	ca, ctx := tlstest.NewAuthority(t, "authority"), t.Context()
	m := startSecure(t, ca, "--trusted-ca-file", ca.File, "--client-cert-auth", "--bcrypt-cost=4")
	connect := func(name string, config clientv3.Config) *clientv3.Client {
		config.TLS = &tls.Config{RootCAs: ca.Pool(),
			Certificates: []tls.Certificate{ca.Issue(name, nil).TLS()}}
		return clientWith(t, &cluster{members: []*member{m}}, config)
	}
	var streams atomic.Int32
	count := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		next grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		streams.Add(1)
		return next(ctx, desc, conn, method, options...)
	}
	config := aliceLogin
	config.DialOptions = []grpc.DialOption{grpc.WithChainStreamInterceptor(count)}
	root, alice := connect("root", clientv3.Config{}), connect("nobody", config)
	a, b := alice.Watch(ctx, "app/a"), alice.Watch(ctx, "app/b")
	enableAuth(t, root, aliceLogin.Password)
	wantEvent(t, a, put(t, root, "app/a", ""))
	wantEvent(t, b, put(t, root, "app/b", ""))

	before := streams.Load()
	noError(t, errorOf(root.UserRevokeRole(ctx, "alice", "app")))
	for _, watch := range []clientv3.WatchChan{a, b} {
		if _, err := nextEvents(t, watch); err != rpctypes.ErrPermissionDenied {
			t.Errorf("a watch ends with %v, want %v", err, rpctypes.ErrPermissionDenied)
		}
	}
	if streams.Load() != before {
		t.Error("the client has resumed its watches")
	}
	noError(t, errorOf(root.UserGrantRole(ctx, "alice", "app")))
	again := alice.Watch(ctx, "app/a")
	wantEvent(t, again, put(t, root, "app/a", ""))
}

func TestAuth_AWatchThatLosesAccessGetsAnError(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t) // etcd's watches continue
	c, ctx := startCluster(t, 3, "--bcrypt-cost=4"), t.Context()
	root, alice := clientWith(t, c, rootLogin), clientWith(t, c, aliceLogin)
	wantError := func(watch clientv3.WatchChan, want string) {
		t.Helper()
		put(t, root, "app/k", "")
		put(t, root, "other", "")
		if events, err := nextEvents(t, watch); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v and error %v, want %q", events, err, want)
		}
	}
	watch := func(client *clientv3.Client, key string) clientv3.WatchChan {
		w := client.Watch(ctx, key, clientv3.WithRev(put(t, root, "start", "")))
		wantEvent(t, w, put(t, root, key, ""))
		return w
	}
	anonymous := watch(newClient(t, c.members...), "app/k")
	denied, allowed := watch(alice, "other"), watch(alice, "app/allowed")
	enableAuth(t, root, aliceLogin.Password)
	wantError(anonymous, "user name is empty")
	wantError(denied, "permission denied")
	wantEvent(t, allowed, put(t, root, "app/allowed", ""))

	token := tokenOf(t, c.members[0], "alice", aliceLogin.Password)
	fixedToken := watch(clientWith(t, c, clientv3.Config{Token: token}), "app/k")
	noError(t, errorOf(root.UserChangePassword(ctx, "alice", "new")))
	wantError(allowed, "authentication failed")
	wantError(fixedToken, "invalid auth token")
}
