package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// pageDir is where the page for browsers is made, and what its tests need.
const pageDir = "../../netio/ui/page"

// browserBinary is Chromium. The test is skipped where it, Node or Playwright are missing, unless CI runs it.
func browserBinary(t *testing.T) string {
	t.Helper()
	missing := func(what string) {
		if os.Getenv("CI") != "" {
			t.Fatalf("%s is missing: in CI the page must be tried in a browser", what)
		}
		t.Skipf("%s is missing, so the page is not tried in a browser", what)
	}
	if _, err := exec.LookPath("node"); err != nil {
		missing("Node")
	}
	if _, err := os.Stat(filepath.Join(pageDir, "node_modules", "playwright-core")); err != nil {
		missing("Playwright, which `make ui-test` installs,")
	}
	for _, name := range []string{os.Getenv("CHROMIUM"), "chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	missing("Chromium")
	return ""
}

// People look at a cluster with TLS and users in a browser: netio/ui/page/test/browser.mjs has what they do.
func TestUI_InABrowser(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	browser := browserBinary(t)
	a := tlstest.NewAuthority(t, "authority")
	own := a.Issue("server", nil)
	c := newCluster(t, 3, "--ui", "--bcrypt-cost=4", "--cert-file", own.CertFile, "--key-file", own.KeyFile)
	pages := map[string]string{}
	for _, m := range c.members {
		m.tls = &tls.Config{RootCAs: a.Pool()}
		m.flags = append(m.flags, "--listen-client-urls", "https://"+m.client, "--advertise-client-urls", "https://"+m.client)
		pages[m.name] = "https://" + m.client + "/ui/"
		m.start()
	}
	c.awaitServing()
	fillForUI(t, newClient(t, c.members...))
	for _, m := range c.members {
		m.login = login{"root", "secret"}
	}
	client := newClient(t, c.members...)

	certified := startSecure(t, a, "--client-cert-auth", "--trusted-ca-file", a.File)
	visitor := a.Issue("visitor", nil)
	plain := startCluster(t, 1, "--ui").members[0]
	put(t, newClient(t, plain), "app/color", "version 0")
	otherSite := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<!doctype html>")
	}))
	defer otherSite.Close()
	plan := map[string]any{
		"plain": "http://" + plain.client, "otherSite": otherSite.URL,
		"proxied": []string{proxyUI(t, plain, true), proxyUI(t, plain, false)},
		"browser": browser, "members": pages,
		"root":  map[string]string{"name": "root", "password": "secret"},
		"alice": map[string]string{"name": "alice", "password": "hers"},
		"local": serveUI(t, "--endpoints", strings.Join(endpoints(c.members), ","), "--cacert", a.File, "--user", "root:secret"),
		"m0Last": serveUI(t, "--endpoints", c.members[1].client+","+c.members[2].client+","+c.members[0].client,
			"--cacert", a.File, "--user", "root:secret"),
		"certified": serveUI(t, "--endpoints", certified.client, "--cacert", a.File, "--cert", visitor.CertFile, "--key", visitor.KeyFile),
	}
	runInBrowser(t, "browser.mjs", plan, c, client)
}

// runInBrowser runs a script that uses netio/ui/page/test/harness.mjs, and serves its requests to c
// through client. The plan must name the browser.
func runInBrowser(
	t *testing.T, script string, plan map[string]any, c *cluster, client *clientv3.Client,
) {
	t.Helper()
	plan["pictures"] = os.Getenv("DETCD_E2E_LOGS")
	argument, err := json.Marshal(plan)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	node := exec.CommandContext(ctx, "node", "test/"+script, string(argument))
	node.Dir, node.Stderr = pageDir, os.Stderr
	processtest.KillOnParentExit(node)
	in, err := node.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	serveCommands(t, c, client, out, in)
	if err := node.Wait(); err != nil {
		t.Errorf("the browser's part: %v", err)
	}
}

// fillForUI gives the cluster something to look at, and users.
func fillForUI(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx := t.Context()
	deployment, err := os.ReadFile("testdata/kubernetes/deployment") // as an API server stores it
	if err != nil {
		t.Fatal(err)
	}
	for key, value := range map[string]string{
		"/registry/deployments/default/web": string(deployment), "app/color": "blue", "app/size": `{"width": 3}`, "other": "x", "odd": "<img src=x onerror=alert(1)>",
		"/registry/secrets/default/db": "hunter2",
	} {
		if _, err := client.Put(ctx, key, value); err != nil {
			t.Fatal(err)
		}
	}
	many := []clientv3.Op{clientv3.OpPut("many/odd/inner", "")}
	for i := range 600 {
		many = append(many, clientv3.OpPut(fmt.Sprintf("many/flat%04d", i), ""))
	}
	for some := range slices.Chunk(many, 100) {
		if _, err := client.Txn(ctx).Then(some...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(600))
	if err != nil {
		t.Fatal(err)
	}
	session.Orphan() // the lease lasts longer than the test
	if err := concurrency.NewElection(session, "locks/report").Campaign(ctx, "worker"); err != nil {
		t.Fatal(err)
	}
	for _, do := range []func() error{
		func() error { _, err := client.UserAdd(ctx, "root", "secret"); return err },
		func() error { _, err := client.RoleAdd(ctx, "root"); return err },
		func() error { _, err := client.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := client.RoleAdd(ctx, "app"); return err },
		func() error {
			_, err := client.RoleGrantPermission(ctx, "app", "app/", clientv3.GetPrefixRangeEnd("app/"), clientv3.PermissionType(clientv3.PermReadWrite))
			return err
		},
		func() error { _, err := client.UserAdd(ctx, "alice", "hers"); return err },
		func() error { _, err := client.UserGrantRole(ctx, "alice", "app"); return err },
		func() error { _, err := client.AuthEnable(ctx); return err },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
}

// serveUI runs `detcdctl ui` until the test ends, and returns the address that it prints.
func serveUI(t *testing.T, flags ...string) string {
	t.Helper()
	c := exec.Command(filepath.Join(filepath.Dir(ourEtcdctl(t)), "detcdctl"), append([]string{"ui"}, flags...)...)
	c.Stderr = os.Stderr
	processtest.KillOnParentExit(c)
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	})
	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("detcdctl ui printed no address: %v", err)
	}
	return strings.TrimSpace(address)
}

// proxyUI starts a TLS proxy for m's web UI, and returns its URL under a name that m does not know.
// Browsers resolve names below localhost by themselves.
func proxyUI(t *testing.T, m *member, keepHost bool) string {
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: m.client})
		if keepHost {
			r.Out.Host = r.In.Host
		}
	}})
	t.Cleanup(proxy.Close)
	return strings.Replace(proxy.URL, "127.0.0.1", "ui.localhost", 1) + "/ui/"
}

// serveCommands does what the browser's part asks for, one line each, until it ends. It logs the other lines.
func serveCommands(t *testing.T, c *cluster, client *clientv3.Client, out io.Reader, in io.Writer) {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		command, isCommand := strings.CutPrefix(lines.Text(), "do ")
		if !isCommand {
			t.Log(lines.Text())
			continue
		}
		var words []string
		var answer struct {
			Result any    `json:"result"`
			Error  string `json:"error"`
		}
		err := json.Unmarshal([]byte(command), &words)
		if err == nil {
			answer.Result, err = fulfil(t.Context(), c, client, words)
		}
		if err != nil {
			answer.Error = err.Error()
		}
		_ = json.NewEncoder(in).Encode(answer) // a browser's part that has ended tells why
	}
}

// fulfil does one thing that the browser's part asks for. Leases are named in hexadecimal.
func fulfil(ctx context.Context, c *cluster, client *clientv3.Client, words []string) (any, error) {
	lease := func(word string) clientv3.LeaseID {
		id, _ := strconv.ParseInt(word, 16, 64)
		return clientv3.LeaseID(id)
	}
	named := func() *member {
		return c.members[slices.IndexFunc(c.members, func(m *member) bool { return m.name == words[1] })]
	}
	var err error
	switch words[0] {
	case "put": // KEY VALUE [LEASE]
		_, err = client.Put(ctx, words[1], words[2], clientv3.WithLease(lease(append(words, "0")[3])))
	case "delete":
		_, err = client.Delete(ctx, words[1])
	case "get": // gives value and lease
		got, err := client.Get(ctx, words[1])
		if err != nil || len(got.Kvs) == 0 {
			return nil, err
		}
		return []string{string(got.Kvs[0].Value), strconv.FormatInt(got.Kvs[0].Lease, 16)}, nil
	case "grant":
		granted, err := client.Grant(ctx, 600)
		if err != nil {
			return nil, err
		}
		return strconv.FormatInt(int64(granted.ID), 16), nil
	case "revoke":
		_, err = client.Revoke(ctx, lease(words[1]))
	case "lock": // takes and releases it, keeps the lease, and gives the key that it had
		session, err := concurrency.NewSession(client, concurrency.WithTTL(600))
		if err != nil {
			return nil, err
		}
		session.Orphan()
		lock := concurrency.NewMutex(session, words[1])
		if err := lock.Lock(ctx); err != nil {
			return nil, err
		}
		key := lock.Key()
		return key, lock.Unlock(ctx)
	case "kill":
		named().kill()
	case "start":
		named().start()
	case "pause":
		named().signal(syscall.SIGSTOP)
	case "resume":
		named().signal(syscall.SIGCONT)
	default:
		err = fmt.Errorf("unknown: %q", words)
	}
	return nil, err
}
