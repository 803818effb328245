package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// needsProxy has the program lie beside the server that runs it.
func needsProxy(t *testing.T) {
	t.Helper()
	if os.Getenv("DETCD_E2E_SERVER") == "" { // a prebuilt server comes with its own
		processtest.ThisBuild.Binary(t, "detcd-proxy")
	}
}

func TestProxy_AnUnknownSubcommandFails(t *testing.T) {
	suite.Long(t, suite.RealTime)
	needsProxy(t)
	for _, proxy := range []string{"gateway", "grpc-proxy"} {
		if out, err := exec.Command(serverBinary, proxy, "strat").CombinedOutput(); err == nil {
			t.Errorf("%s strat succeeds: %s", proxy, out)
		}
	}
}

// The server's binary also runs the two proxies. OpenShift starts the first one in a container
// beside each member, for its metrics.
func TestProxy_BothAreCommandsOfTheServer(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	needsProxy(t)
	m := startCluster(t, 1).members[0]
	at := processtest.Addresses(t, 3)
	for key, command := range map[string][]string{
		at[0]: {"grpc-proxy", "start", "--endpoints", "http://" + m.client, "--listen-addr", at[0], "--metrics-addr", "http://" + at[1], "--advertise-client-url", ""},
		at[2]: {"gateway", "start", "--endpoints", m.client, "--listen-addr", at[2]},
	} {
		proxy := processtest.NewMember(t, command[0], filepath.Join(t.TempDir(), "log"))
		noError(t, proxy.Start(exec.Command(serverBinary, command...)))
		p := proxy.Process()
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{key}, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "a put through "+command[0], func() error {
			if !p.IsRunning() {
				t.Fatalf("%s ended: %v", command[0], p.State)
			}
			_, err := c.Put(t.Context(), key, command[0])
			return err
		})
		c.Close()
		if got, err := newClient(t, m).Get(t.Context(), key); err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != command[0] {
			t.Errorf("after a put through %s the member has %v, %v", command[0], got, err)
		}
		if command[0] == "grpc-proxy" {
			// Those of a member come by way of the proxy, and its own, under these paths.
			for path, want := range map[string]string{"/metrics": "etcd_server_has_leader 1", "/proxy/metrics": "grpc_server_handled_total"} {
				if text, err := fetch("http://" + at[1] + path); err != nil || !strings.Contains(text, want) {
					t.Errorf("%s lacks %s: %v", path, want, err)
				}
			}
		}
		if err := p.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if <-p.Exited; p.State.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
			t.Errorf("%s ends with %v at SIGTERM", command[0], p.State)
		}
	}
}

// startProxy starts a gRPC proxy for m. The result serves as a member for clients, and has the log.
func startProxy(t *testing.T, m *member, flags ...string) *member {
	t.Helper()
	ownFiles(t) // etcd's proxy shares results between its clients
	needsProxy(t)
	proxy := &member{t: t, name: "proxy", client: freeAddress(t)}
	proxy.process = processtest.NewMember(t, proxy.name, filepath.Join(t.TempDir(), "log"))
	proxy.flags = append([]string{"grpc-proxy", "start",
		"--endpoints", m.client, "--listen-addr", proxy.client}, flags...)
	proxy.start()
	awaitLine(t, proxy, "started gRPC proxy")
	return proxy
}

// wantPairs checks the result of a read, written as "key=value key=value".
func wantPairs(t *testing.T, c *clientv3.Client, want, key string, options ...clientv3.OpOption) {
	t.Helper()
	var got []string
	for _, kv := range must[*clientv3.GetResponse](t)(c.Get(t.Context(), key, options...)).Kvs {
		got = append(got, fmt.Sprintf("%s=%s", kv.Key, kv.Value))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("reading %q: got %q, want %q", key, got, want)
	}
}

func TestProxy_EachClientHasItsOwnPermissions(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c, ctx := startCluster(t, 1, "--bcrypt-cost=4"), t.Context()
	enableAuth(t, newClient(t, c.members...), aliceLogin.Password)
	proxy := startProxy(t, c.members[0], "--experimental-enable-grpc-logging")
	via := &cluster{members: []*member{proxy}}
	root, alice := clientWith(t, via, rootLogin), clientWith(t, via, aliceLogin)

	put(t, root, "secret", "s")
	wantPairs(t, root, "secret=s", "secret", clientv3.WithSerializable())
	for client, want := range map[*clientv3.Client]error{
		alice: rpctypes.ErrPermissionDenied, newClient(t, proxy): rpctypes.ErrUserEmpty,
	} {
		if got, err := client.Get(ctx, "secret", clientv3.WithSerializable()); err != want {
			t.Errorf("got %v and error %v, want %v", got, err, want)
		}
	}

	first := put(t, root, "app/k", "")
	roots := root.Watch(ctx, "app/k", clientv3.WithRev(first))
	hers := alice.Watch(ctx, "app/k", clientv3.WithRev(first))
	wantEvent(t, roots, first)
	wantEvent(t, hers, first)
	noError(t, errorOf(root.UserChangePassword(ctx, "alice", aliceLogin.Password)))
	second := put(t, root, "app/k", "")
	wantEvent(t, roots, second)
	wantEvent(t, hers, second)
	noError(t, errorOf(root.UserRevokeRole(ctx, "alice", "app")))
	wantEvent(t, roots, put(t, root, "app/k", ""))
	if events, err := nextEvents(t, hers); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("without her role, alice got %v and error %v", events, err)
	}

	noError(t, errorOf(fetch("http://"+proxy.client+"/health")))
	awaitLine(t, proxy, "/etcdserverpb.KV/Put", "c2VjcmV0")
	if proxy.says(rootLogin.Password) == nil {
		t.Error("the log has a password")
	}
}

func TestProxy_ResultsAreCurrent(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m, ctx := startCluster(t, 1).members[0], t.Context()
	direct, via := newClient(t, m), newClient(t, startProxy(t, m))
	lease := must[*clientv3.LeaseGrantResponse](t)(via.Grant(ctx, 600)).ID
	noError(t, errorOf(via.KeepAliveOnce(ctx, lease)))
	for _, value := range []string{"red", "blue"} {
		put(t, direct, "k", value, clientv3.WithLease(lease))
		wantPairs(t, via, "k="+value, "k", clientv3.WithSerializable())
	}
	revision := must[*clientv3.LeaseRevokeResponse](t)(direct.Revoke(ctx, lease)).Header.Revision
	wantPairs(t, via, "", "k", clientv3.WithSerializable())

	ctx, cancel := context.WithTimeout(ctx, suite.Timeout())
	defer cancel()
	watch := via.Watch(ctx, "k", clientv3.WithCreatedNotify())
	<-watch
	noError(t, via.RequestProgress(ctx))
	if r := <-watch; !r.IsProgressNotify() || r.Header.Revision != revision {
		t.Errorf("got %+v, want progress at revision %d", r, revision)
	}
	m.kill()
	m.start()
	m.awaitServing()
	wantEvent(t, watch, put(t, newClient(t, m), "k", "after a restart"))
}

func TestProxy_NamespaceConfinesClients(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m, ctx := startCluster(t, 1).members[0], t.Context()
	direct, via := newClient(t, m), newClient(t, startProxy(t, m, "--namespace=ns/"))
	lease := must[*clientv3.LeaseGrantResponse](t)(via.Grant(ctx, 600)).ID
	first := put(t, direct, "a", "outside", clientv3.WithLease(lease))
	put(t, direct, "z", "outside")
	put(t, via, "a", "1", clientv3.WithLease(lease))
	noError(t, errorOf(via.Txn(ctx).If(clientv3.Compare(clientv3.Value("a"), "=", "1")).
		Then(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("b", "2")}, nil)).Commit()))
	wantPairs(t, via, "a=1 b=2", "", clientv3.WithFromKey())
	wantPairs(t, via, "a=1", "a", clientv3.WithRange("b"))
	wantPairs(t, direct, "a=outside ns/a=1 ns/b=2 z=outside", "", clientv3.WithPrefix())
	events, err := nextEvents(t, via.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(first)))
	if err != nil || string(events[0].Kv.Key) != "a" || string(events[0].Kv.Value) != "1" {
		t.Errorf("a watch got %v and error %v", events, err)
	}
	alive, err := via.TimeToLive(ctx, lease, clientv3.WithAttachedKeys())
	if err != nil || fmt.Sprintf("%s", alive.Keys) != "[a]" {
		t.Errorf("the lease has %v, error %v", alive, err)
	}
	if _, err := via.Put(ctx, "", "v"); err != rpctypes.ErrEmptyKey {
		t.Errorf("an empty key: %v", err)
	}

	conn := via.ActiveConnection()
	locks, elections := v3lockpb.NewLockClient(conn), v3electionpb.NewElectionClient(conn)
	lock := must[*v3lockpb.LockResponse](t)(
		locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: int64(lease)}))
	wantPairs(t, direct, fmt.Sprintf("ns/%s=", lock.Key), "ns/l/", clientv3.WithPrefix())
	noError(t, errorOf(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: lock.Key})))
	leader := must[*v3electionpb.CampaignResponse](t)(elections.Campaign(ctx,
		&v3electionpb.CampaignRequest{Name: []byte("e"), Lease: int64(lease)})).Leader
	noError(t, errorOf(elections.Proclaim(ctx,
		&v3electionpb.ProclaimRequest{Leader: leader, Value: []byte("me")})))
	wantPairs(t, direct, fmt.Sprintf("ns/%s=me", leader.Key), "ns/e/", clientv3.WithPrefix())

	snapshot := must[pb.Maintenance_SnapshotClient](t)(
		pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{}))
	if _, err := snapshot.Recv(); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a snapshot: %v", err)
	}
	if got, err := via.Delete(ctx, "", clientv3.WithPrefix()); err != nil || got.Deleted != 3 {
		t.Errorf("deleting all keys: %v, error %v", got, err)
	}
	wantPairs(t, direct, "a=outside z=outside", "", clientv3.WithPrefix())
}

func TestProxy_FlagsTakeEffect(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m, ctx := startCluster(t, 1).members[0], t.Context()
	resolver := []string{"--resolver-prefix=proxies", "--resolver-ttl=600"}
	startProxy(t, m, append(resolver, "--advertise-client-url=other:1")...)
	proxy := startProxy(t, m,
		append(resolver, "--max-send-bytes=1000", "--max-recv-bytes=2000", "--enable-pprof")...)
	via := newClient(t, proxy)
	eventually(t, "both proxies are listed", func() error {
		list := must[*clientv3.MemberListResponse](t)(via.MemberList(ctx)).Members
		if text := fmt.Sprint(list); len(list) != 2 ||
			!strings.Contains(text, "other:1") || !strings.Contains(text, proxy.client) {
			return fmt.Errorf("the members are %s", text)
		}
		return nil
	})
	put(t, newClient(t, m), "large", strings.Repeat("x", 2000))
	for _, err := range []error{
		errorOf(via.Put(ctx, "k", strings.Repeat("x", 1000))), errorOf(via.Get(ctx, "large")),
	} {
		if status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a message above the limit: %v", err)
		}
	}
	noError(t, errorOf(fetch("http://"+proxy.client+"/debug/pprof/")))
}

func TestProxy_TLSOnBothSides(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	a := tlstest.NewAuthority(t, "authority")
	holding := func(pairs ...tlstest.Pair) *tls.Config {
		config := &tls.Config{RootCAs: a.Pool()}
		for _, pair := range pairs {
			config.Certificates = append(config.Certificates, pair.TLS())
		}
		return config
	}
	m := startSecure(t, a, "--client-cert-auth", "--trusted-ca-file", a.File, "--bcrypt-cost=4")
	m.tls = holding(a.Issue("root", nil))
	enableAuth(t, newClient(t, m), aliceLogin.Password)
	own, nameless := a.Issue("proxy", nil), a.Issue("", nil)
	app, revoked := a.Issue("app", nil), a.Issue("revoked", nil)
	crl, metrics := filepath.Join(t.TempDir(), "crl"), "https://"+freeAddress(t)
	a.Revoke(crl, revoked)
	proxy := startProxy(t, m, "--cacert", a.File, "--cert", nameless.CertFile, "--key", nameless.KeyFile,
		"--cert-file", own.CertFile, "--key-file", own.KeyFile, "--trusted-ca-file", a.File,
		"--client-crl-file", crl, "--metrics-addr", metrics, "--tls-min-version=TLS1.3")

	proxy.tls = holding(app)
	if _, err := newClient(t, proxy).Get(t.Context(), "app/k"); err != rpctypes.ErrUserEmpty {
		t.Errorf("without a login: %v", err)
	}
	proxy.login = login{aliceLogin.Username, aliceLogin.Password}
	put(t, newClient(t, proxy), "app/k", "v")

	old := holding(app)
	old.MaxVersion = tls.VersionTLS12
	for _, url := range []string{metrics, "https://" + proxy.client} {
		for name, config := range map[string]*tls.Config{
			"valid": holding(app), "revoked": holding(revoked), "none": holding(), "TLS 1.2": old,
		} {
			var text []byte
			transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
			r, err := (&http.Client{Transport: transport}).Get(url + "/metrics")
			if err == nil {
				text, err = io.ReadAll(r.Body)
				r.Body.Close()
			}
			if strings.Contains(string(text), "etcd_server_has_leader 1") != (name == "valid") {
				t.Errorf("%s, certificate %s: got %.100q and error %v", url, name, text, err)
			}
		}
	}

	open := must[*tls.Conn](t)(tls.Dial("tcp", proxy.client, holding(app)))
	defer open.Close()
	fmt.Fprint(open, "GET /proxy/metrics HTTP/1.1\r\nHost: proxy\r\n\r\n")
	noError(t, errorOf(open.Read(make([]byte, 1))))
	a.Revoke(crl, revoked, app)
	noError(t, open.SetReadDeadline(time.Now().Add(suite.Timeout())))
	if _, err := io.Copy(io.Discard, open); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a connection outlives the revocation of its certificate")
	}
}
