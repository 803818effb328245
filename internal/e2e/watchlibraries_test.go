package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// watchProgram watches a key as alice. It reports "watching", "event VALUE" and "error".
type watchProgram func(t *testing.T, m *member, ca *tlstest.Authority, key string) <-chan string

// Each library reports the end of a watch in its own way, or hides it.
func TestWatch_NoLibraryLosesOneSilently(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	programs := map[string]watchProgram{
		"clientv3":                     goWatcher(),
		"clientv3 with an interceptor": goWatcher(grpc.WithStreamInterceptor(passStream)),
		"Python":                       scriptWatcher(pythonWith(t, "etcd3"), "testdata/python3-etcd3-watch.py"),
		"Node":                         scriptWatcher("node", filepath.Join(installNodeEtcd3(t), "watch.js")),
	}
	for name, watch := range programs {
		t.Run(name, func(t *testing.T) {
			besideEtcd(t, func(t *testing.T, m *member, isEtcd bool) { changeAccess(t, m, watch, isEtcd) })
			t.Run("proxy", func(t *testing.T) {
				changeAccess(t, newCluster(t, 1).members[0], throughProxy(watch), false)
			})
		})
	}
}

// changeAccess sets the watching user's same password, and then takes its access away.
func changeAccess(t *testing.T, m *member, watch watchProgram, isEtcd bool) {
	ca := tlstest.NewAuthority(t, "authority") // Python sends tokens only over TLS
	own, url := ca.Issue("server", forLocalhost), "https://"+m.client
	m.flags = append(m.flags, "--listen-client-urls", url, "--advertise-client-urls", url,
		"--cert-file", own.CertFile, "--key-file", own.KeyFile, "--bcrypt-cost=4")
	m.tls = &tls.Config{RootCAs: ca.Pool()}
	m.start()
	m.awaitServing()
	enableAuth(t, newClient(t, m), aliceLogin.Password)
	root, ctx := secureClient(t, m, rootLogin), t.Context()
	want := func(lines <-chan string, want string) {
		t.Helper()
		next := func(context.Context) (string, error) { return <-lines, nil }
		if got, _ := begin(t, "the watching program", next).result(); got != want {
			t.Fatalf("the program reports %q, want %q", got, want)
		}
	}

	put(t, root, "app/k", "before")
	lines := watch(t, m, ca, "app/k")
	want(lines, "watching")
	token := must[*clientv3.AuthenticateResponse](t)(root.Authenticate(ctx, "alice", "alice-word"))
	noError(t, errorOf(root.UserChangePassword(ctx, "alice", aliceLogin.Password)))
	put(t, root, "app/k", "after")
	want(lines, "event after")
	if _, err := secureClient(t, m, clientv3.Config{Token: token.Token}).Get(ctx, "app/k"); err == nil {
		t.Error("a token has survived setting the same password")
	}
	if isEtcd {
		return // its watches continue without access
	}

	noError(t, errorOf(root.UserChangePassword(ctx, "alice", "another")))
	put(t, root, "app/k", "hidden")
	want(lines, "error")
	noError(t, errorOf(root.UserChangePassword(ctx, "alice", aliceLogin.Password)))
	want(watch(t, m, ca, "forbidden"), "error")
}

// A revocation makes clientv3 resume its other watches.
func TestWatch_AResumeRepeatsNoEvent(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t) // etcd ends no watch
	c, ctx := startCluster(t, 1, "--bcrypt-cost=4"), t.Context()
	root, alice := clientWith(t, c, rootLogin), clientWith(t, c, aliceLogin)
	put(t, root, "app/k", "before the watch")
	allowed, denied := alice.Watch(ctx, "app/k"), alice.Watch(ctx, "other")
	enableAuth(t, root, aliceLogin.Password)
	if _, err := nextEvents(t, denied); err == nil {
		t.Fatal("a watch continues without permission")
	}
	wantEvent(t, allowed, put(t, root, "app/k", "after"))
}

func secureClient(t *testing.T, m *member, config clientv3.Config) *clientv3.Client {
	config.TLS = m.tls
	return clientWith(t, &cluster{members: []*member{m}}, config)
}

// passStream replaces clientv3's own interceptor, as a program's metrics or tracing do.
func passStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	next grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	return next(ctx, desc, conn, method, options...)
}

func throughProxy(watch watchProgram) watchProgram {
	return func(t *testing.T, m *member, ca *tlstest.Authority, key string) <-chan string {
		own := ca.Issue("proxy", forLocalhost)
		proxy := startProxy(t, m, "--cacert", ca.File,
			"--cert-file", own.CertFile, "--key-file", own.KeyFile)
		proxy.tls = m.tls
		return watch(t, proxy, ca, key)
	}
}

// forLocalhost adds the name that Node's program connects to.
func forLocalhost(c *x509.Certificate) { c.DNSNames = []string{"localhost"} }

func goWatcher(options ...grpc.DialOption) watchProgram {
	return func(t *testing.T, m *member, _ *tlstest.Authority, key string) <-chan string {
		config := aliceLogin
		config.DialOptions = options
		responses := secureClient(t, m, config).Watch(t.Context(), key, clientv3.WithCreatedNotify())
		lines := make(chan string, 16)
		go func() {
			defer close(lines)
			for r := range responses {
				if r.Err() != nil {
					lines <- "error"
				} else if r.Created {
					lines <- "watching"
				}
				for _, e := range r.Events {
					lines <- "event " + string(e.Kv.Value)
				}
			}
		}()
		return lines
	}
}

func scriptWatcher(interpreter, script string) watchProgram {
	return func(t *testing.T, m *member, ca *tlstest.Authority, key string) <-chan string {
		host, port, err := net.SplitHostPort(m.client)
		noError(t, err)
		cmd := exec.CommandContext(t.Context(), interpreter, script, host, port, ca.File, key)
		cmd.Stderr = t.Output()
		out, err := cmd.StdoutPipe()
		noError(t, err)
		noError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
		lines := make(chan string, 16)
		go func() {
			defer close(lines)
			for s := bufio.NewScanner(out); s.Scan(); {
				lines <- s.Text()
			}
		}()
		return lines
	}
}

// installNodeEtcd3 returns a directory with the scripts for Node's etcd3, and that package.
func installNodeEtcd3(t *testing.T) string {
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("needs Node and npm")
	}
	dir := t.TempDir()
	noError(t, os.CopyFS(dir, os.DirFS("testdata/node-etcd3")))
	install := exec.CommandContext(t.Context(), "npm", "ci", "--ignore-scripts", "--no-audit")
	install.Dir = dir
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	return dir
}
