package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/mark/suite"
	"github.com/detcd/detcd/netio/processtest"
)

// needsProxy has the program lie beside the server that runs it.
func needsProxy(t *testing.T) {
	t.Helper()
	if os.Getenv("DETCD_E2E_SERVER") == "" { // a prebuilt server comes with its own
		processtest.ThisBuild.Binary(t, "detcd-proxy")
	}
}

// The server's binary also runs etcd's two proxies. OpenShift starts the first one in a container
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
			if !p.Runs() {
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
			for path, want := range map[string]string{"/metrics": "etcd_server_has_leader 1", "/proxy/metrics": "etcd_grpc_proxy_cache_keys_total"} {
				if text, err := fetch("http://" + at[1] + path); err != nil || !strings.Contains(text, want) {
					t.Errorf("%s lacks %s: %v", path, want, err)
				}
			}
		}
		if err := p.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if <-p.Ended; p.State.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
			t.Errorf("%s ends with %v at SIGTERM", command[0], p.State)
		}
	}
}

func TestProxy_AWatchWhoseTokenLapsesGetsAnError(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t) // etcd's watch continues
	needsProxy(t)
	c, ctx := startCluster(t, 1, "--bcrypt-cost=4"), t.Context()
	root, address := clientWith(t, c, rootLogin), freeAddress(t)
	enableAuth(t, root, aliceLogin.Password)
	proxy := processtest.NewMember(t, "proxy", filepath.Join(t.TempDir(), "log"))
	noError(t, proxy.Start(exec.Command(serverBinary, "grpc-proxy", "start",
		"--endpoints", c.members[0].client, "--listen-addr", address, "--advertise-client-url", "")))
	alice := clientWith(t, &cluster{members: []*member{{client: address}}}, aliceLogin)
	watch := alice.Watch(ctx, "app/k")
	revision := put(t, root, "app/k", "")
	wantEvent(t, watch, revision)
	// This one is never read, so it keeps the proxy's cancelled watch alive.
	alice.Watch(ctx, "app/k", clientv3.WithRev(revision+1))
	wantEvent(t, watch, put(t, root, "app/k", ""))

	noError(t, errorOf(root.UserChangePassword(ctx, "alice", aliceLogin.Password)))
	if events, err := nextEvents(t, watch); err != rpctypes.ErrCompacted {
		t.Fatalf("got %v and error %v, want a compaction", events, err)
	}
	missed := put(t, root, "app/k", "")
	wantEvent(t, clientv3.NewWatcher(alice).Watch(ctx, "app/k", clientv3.WithRev(missed)), missed)
}
