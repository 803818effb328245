package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// Words of etcd's, as etcdctl and clients show them.
const (
	saysNobody    = "etcdserver: user name is empty"
	saysForbidden = "etcdserver: permission denied"
	saysVoid      = "etcdserver: invalid auth token"
	saysWrong     = "etcdserver: authentication failed, invalid user ID or password"
)

// asUser runs etcdctl at members as a user, "name:password" or nobody. It must say want.
func asUser(t *testing.T, etcdctl, user string, members []*member, want string, args ...string) {
	t.Helper()
	flags := []string{"--endpoints", strings.Join(endpoints(members), ",")}
	if user != "" {
		flags = append(flags, "--user", user)
	}
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	text, err := exec.CommandContext(ctx, etcdctl, append(flags, args...)...).CombinedOutput()
	if refusal := strings.HasPrefix(want, "etcdserver:"); !strings.Contains(string(text), want) || (err != nil) != refusal {
		t.Errorf("etcdctl %s, as %q: %v\n%s\nwant %q", strings.Join(args, " "), user, err, text, want)
	}
}

// tokenOf is what a user gets for its password.
func tokenOf(t *testing.T, m *member, user, password string) string {
	t.Helper()
	resp, err := pb.NewAuthClient(dialRaw(t, m)).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: user, Password: password})
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetToken()
}

// getWith reads a key with a token, from what the member itself has if serializable. It returns what the client is told.
func getWith(t *testing.T, m *member, token, key string, serializable bool) string {
	t.Helper()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "token", token)
	_, err := pb.NewKVClient(dialRaw(t, m)).Range(ctx, &pb.RangeRequest{Key: []byte(key), Serializable: serializable})
	if err != nil {
		return err.Error()
	}
	return "ok"
}

func wantToken(t *testing.T, m *member, token, key, want string) {
	t.Helper()
	if got := getWith(t, m, token, key, false); !strings.HasSuffix(got, want) {
		t.Errorf("%s answers a read of %s: %s; want %s", m.name, key, got, want)
	}
}

// The whole way of users and roles: they are made, authentication is switched on, members are restarted, one gets a snapshot and another one is added. Nothing secret is in any log.
func TestAuth_TheGuideFromBeginningToEnd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3, "--snapshot-count", "100", "--snapshot-catchup-entries", "10", "--bcrypt-cost", "4", "--log-level", "debug")
	all := c.members
	const root, alice = "root:top-secret-1", "alice:hidden-word-2"
	nobody := func(want string, args ...string) { t.Helper(); asUser(t, etcdctlBinary, "", all, want, args...) }
	nobody("User root created", "user", "add", root)
	nobody("User alice created", "user", "add", alice)
	nobody("Role app created", "role", "add", "app")
	nobody("Role app updated", "role", "grant-permission", "app", "readwrite", "app/", "--prefix")
	nobody("Role app is granted to user alice", "user", "grant-role", "alice", "app")
	nobody("OK", "put", "other", "1")
	nobody("Authentication Enabled", "auth", "enable")
	for _, m := range all {
		m.login, m.connection = login{"root", "top-secret-1"}, nil
	}

	for _, m := range all {
		one := []*member{m}
		asUser(t, etcdctlBinary, "", one, saysNobody, "get", "app/1")
		asUser(t, etcdctlBinary, alice, one, "OK", "put", "app/1", "of "+m.name)
		asUser(t, etcdctlBinary, alice, one, saysForbidden, "get", "other")
		asUser(t, etcdctlBinary, alice, one, saysForbidden, "get", "app/", "--from-key")
		asUser(t, etcdctlBinary, alice, one, saysForbidden, "user", "list")
		asUser(t, etcdctlBinary, "alice:wrong", one, saysWrong, "get", "app/1")
		asUser(t, etcdctlBinary, "eve:wrong", one, saysWrong, "get", "app/1")
		asUser(t, etcdctlBinary, root, one, "1", "get", "other")
	}

	// A token counts at every member at once, and no longer than the password that it was given for.
	first := tokenOf(t, all[0], "alice", "hidden-word-2")
	for _, m := range all {
		wantToken(t, m, first, "app/1", "ok")
		wantToken(t, m, first, "other", saysForbidden)
	}
	client := newClient(t, all...)
	watching, stop := context.WithCancel(metadata.AppendToOutgoingContext(t.Context(), "token", first))
	defer stop()
	stream, err := pb.NewWatchClient(dialRaw(t, all[1])).Watch(watching)
	if err != nil {
		t.Fatal(err)
	}
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("app/1")}}}
	if err := stream.Send(create); err != nil {
		t.Fatal(err)
	}
	if r, err := stream.Recv(); err != nil || !r.GetCreated() || r.GetCanceled() {
		t.Fatalf("a watch: %v, %v", r, err)
	}
	if _, err := client.UserChangePassword(t.Context(), "alice", "other-word-3"); err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		wantToken(t, m, first, "app/1", saysVoid)
	}
	if !stockEtcd {
		_, err := stream.Recv()
		for err == nil { // it may first be told where to resume
			_, err = stream.Recv()
		}
		if !strings.Contains(err.Error(), "log in again") {
			t.Errorf("the watch ends with %v", err)
		}
	}
	second := tokenOf(t, all[0], "alice", "other-word-3")

	// Who was away learns of it, and so does who comes new: by a snapshot in the long form, where the log is written until it has outgrown what they lack.
	away := c.others(c.leader())[0]
	away.stop()
	if _, err := client.RoleGrantPermission(t.Context(), "app", "other", "", clientv3.PermissionType(clientv3.PermRead)); err != nil {
		t.Fatal(err)
	}
	if full {
		outgrowLog(t, newClient(t, c.leader()), c.others(away)...)
	}
	away.start()
	away.awaitServing()
	added, _ := c.addMember(c.leader(), false)
	added.start()
	added.awaitServing()
	for _, m := range []*member{away, added} {
		wantToken(t, m, second, "other", "ok")
		wantToken(t, m, second, "secret", saysForbidden)
		wantToken(t, m, first, "other", saysVoid)
		if got := getWith(t, m, second, "secret", true); !strings.HasSuffix(got, saysForbidden) {
			t.Errorf("%s answers a serializable read: %s", m.name, got)
		}
	}
	if text := away.logText(); full && !stockEtcd && !strings.Contains(text, "receiving snapshot") {
		t.Errorf("%s got no snapshot:\n%s", away.name, away.logTail())
	}

	for _, m := range c.members {
		m.stop()
	}
	for _, m := range c.members {
		m.start()
	}
	c.awaitServing()
	for _, m := range c.members {
		if !stockEtcd { // which forgets simple tokens
			wantToken(t, m, second, "other", "ok")
		}
		asUser(t, etcdctlBinary, "alice:other-word-3", []*member{m}, saysForbidden, "get", "secret")
	}

	for _, m := range c.members {
		metrics := must[string](t)(fetch("http://" + m.client + "/metrics"))
		for _, secret := range []string{"top-secret-1", "hidden-word-2", "other-word-3", first, second, "$2a$"} {
			if strings.Contains(m.logText(), secret) || strings.Contains(metrics, secret) {
				t.Errorf("%s tells %q in its log or its metrics", m.name, secret)
			}
		}
	}
	asUser(t, etcdctlBinary, root, c.members, "Authentication Disabled", "auth", "disable")
	asUser(t, etcdctlBinary, "", c.members, "1", "get", "other")
}

// enableAuth switches authentication on at a member without TLS, or with a client that has it. The user alice may read and write what begins with app/.
func enableAuth(t *testing.T, client *clientv3.Client, alice string) {
	t.Helper()
	ctx := t.Context()
	must[*clientv3.AuthUserAddResponse](t)(client.UserAdd(ctx, "root", "root-word"))
	must[*clientv3.AuthRoleAddResponse](t)(client.RoleAdd(ctx, "root"))
	must[*clientv3.AuthUserGrantRoleResponse](t)(client.UserGrantRole(ctx, "root", "root"))
	must[*clientv3.AuthRoleAddResponse](t)(client.RoleAdd(ctx, "app"))
	must[*clientv3.AuthRoleGrantPermissionResponse](t)(client.RoleGrantPermission(ctx, "app", "app/", "app0", clientv3.PermissionType(clientv3.PermReadWrite)))
	if alice == "" {
		must[*clientv3.AuthUserAddResponse](t)(client.UserAddWithOptions(ctx, "alice", "", &clientv3.UserAddOptions{NoPassword: true}))
	} else {
		must[*clientv3.AuthUserAddResponse](t)(client.UserAdd(ctx, "alice", alice))
	}
	must[*clientv3.AuthUserGrantRoleResponse](t)(client.UserGrantRole(ctx, "alice", "app"))
	must[*clientv3.AuthEnableResponse](t)(client.AuthEnable(ctx))
}

// Tokens that others can read, and make with the key: over gRPC, and over JSON in both ways to show one.
func TestAuth_JWT(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	public, private := filepath.Join(dir, "public.pem"), filepath.Join(dir, "private.pem")
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	tlstest.Write(t, public, "PUBLIC KEY", der)
	if der, err = x509.MarshalECPrivateKey(key); err != nil {
		t.Fatal(err)
	}
	tlstest.Write(t, private, "EC PRIVATE KEY", der)
	m := startCluster(t, 1, "--auth-token", fmt.Sprintf("jwt,pub-key=%s,priv-key=%s,sign-method=ES256,ttl=10m", public, private)).members[0]
	enableAuth(t, newClient(t, m), "word")

	given := tokenOf(t, m, "alice", "word")
	revision := must[*clientv3.AuthStatusResponse](t)(newClient(t, m).AuthStatus(t.Context())).AuthRevision
	made := func(method jwt.SigningMethod, key any, ends time.Duration) string {
		text, err := jwt.NewWithClaims(method, jwt.MapClaims{"username": "alice", "revision": revision, "exp": time.Now().Add(ends).Unix()}).SignedString(key)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	own := made(jwt.SigningMethodES256, key, time.Hour)
	for _, token := range []string{given, own} {
		wantToken(t, m, token, "app/1", "ok")
		wantToken(t, m, token, "other", saysForbidden)
		for _, header := range []string{token, "Bearer " + token} {
			if status, text := postAs(t, http.DefaultClient, "http://"+m.client, header); status != http.StatusOK {
				t.Errorf("over JSON: %d %s", status, text)
			}
		}
	}
	other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{made(jwt.SigningMethodES256, other, time.Hour), made(jwt.SigningMethodES256, key, -time.Hour), given[:len(given)-4], "nonsense"} {
		wantToken(t, m, token, "app/1", saysVoid)
	}
	revokesLeakedTokens(t, m)
}

func TestAuth_NewPasswordsRevokeLeakedTokens(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1).members[0]
	enableAuth(t, newClient(t, m), "word")
	revokesLeakedTokens(t, m)
}

// revokesLeakedTokens follows CHANGELOG.md#security-notice-exposed-tokens-and-passwords.
func revokesLeakedTokens(t *testing.T, m *member) {
	leaked := []string{tokenOf(t, m, "root", "root-word"), tokenOf(t, m, "alice", "word")}
	for _, token := range leaked {
		wantToken(t, m, token, "app/1", "ok")
	}
	login := "root:root-word"
	for _, user := range []string{"root", "alice"} {
		passwd := exec.Command(etcdctlBinary, "--endpoints", m.client, "--user", login,
			"user", "passwd", user, "--interactive=false")
		passwd.Stdin = strings.NewReader("new\n")
		if text, err := passwd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		login = "root:new"
	}
	for _, restart := range []bool{false, true} {
		if restart {
			m.stop()
			m.start()
			asUser(t, etcdctlBinary, login, []*member{m}, "alice",
				"--dial-timeout=1m", "user", "list")
		}
		for _, token := range leaked {
			got := getWith(t, m, token, "app/1", false)
			if !strings.HasSuffix(got, saysVoid) && !strings.HasSuffix(got, "auth store is old") {
				t.Errorf("a read with an old token: %s", got)
			}
		}
		wantToken(t, m, tokenOf(t, m, "alice", "new"), "app/1", "ok")
	}
}

// postAs reads app/1 over JSON.
func postAs(t *testing.T, client *http.Client, url, authorization string) (status int, text string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/v3/kv/range", strings.NewReader(`{"key":"YXBwLzE="}`))
	if err != nil {
		t.Fatal(err)
	}
	if authorization != "" {
		r.Header.Set("Authorization", authorization)
	}
	resp, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// With --client-cert-auth the common name of a client's certificate is its user, over gRPC alone. Without the flag it is nobody's.
func TestAuth_ACertificateNamesAUser(t *testing.T) {
	t.Parallel()
	a := tlstest.NewAuthority(t, "authority")
	shows := func(name string) *tls.Config {
		return &tls.Config{RootCAs: a.Pool(), Certificates: []tls.Certificate{a.Issue(name, nil).TLS()}}
	}
	get := func(m *member, name, key string) error {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
		defer cancel()
		_, err := newClientWith(t, shows(name), m).Get(ctx, key)
		return err
	}
	for _, flag := range []string{"--client-cert-auth", ""} {
		flags := []string{"--trusted-ca-file", a.File}
		if flag != "" {
			flags = append(flags, flag)
		}
		m := startSecure(t, a, flags...)
		enableAuth(t, newClientWith(t, shows("operator"), m), "")
		want := func(name, key, want string) {
			t.Helper()
			if flag == "" {
				want = saysNobody
			}
			if err := get(m, name, key); want == "" && err != nil || want != "" && (err == nil || !strings.HasSuffix(err.Error(), want)) {
				t.Errorf("%q: %s reads %s: %v; want %q", flag, name, key, err, want)
			}
		}
		want("alice", "app/1", "")
		want("alice", "other", saysForbidden)
		want("root", "other", "")
		want("eve", "app/1", saysForbidden)
		want("", "app/1", saysNobody)

		transport := &http.Transport{TLSClientConfig: shows("alice")}
		defer transport.CloseIdleConnections()
		status, text := postAs(t, &http.Client{Transport: transport}, "https://"+m.client, "")
		if refused := "CommonName of client sending a request against gateway will be ignored and not used as expected"; status != http.StatusBadRequest || strings.Contains(text, refused) != (flag != "") {
			t.Errorf("%q: over JSON: %d %s", flag, status, text)
		}
	}
}
