package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// secured is a cluster with TLS on all sides. Each member has files of its own, named by what they hold, which the test exchanges.
type secured struct {
	*cluster
	sides map[*member]*side
	// trusts is what clients trust, and shown what they show of themselves.
	trusts *x509.CertPool
	shown  atomic.Pointer[tls.Certificate]
	// issuer and trusted are whose certificates members have, and whom they trust.
	issuer  *tlstest.Authority
	trusted []*tlstest.Authority
}

// side is what a member has beside its data: its files, and what others reach it through.
type side struct {
	dir   string
	relay *processtest.Proxy
}

func (s *side) file(what string) string { return filepath.Join(s.dir, what) }

// startSecured starts three members with certificates of the first authority. Clients trust all of these.
func startSecured(t testing.TB, authorities ...*tlstest.Authority) *secured {
	t.Helper()
	first := authorities[0]
	s := &secured{cluster: newCluster(t, 3), sides: map[*member]*side{}, trusts: x509.NewCertPool(), issuer: first, trusted: authorities[:1]}
	for _, a := range authorities {
		s.trusts.AddCert(a.Cert)
	}
	s.show(first.Issue("client", nil))
	s.prepare = s.secure
	for _, m := range s.members {
		s.secure(m)
	}
	for _, m := range s.members {
		m.flags = append(m.flags, "--initial-cluster", initialCluster(s.members))
		m.start()
	}
	s.awaitServing()
	return s
}

// show has clients show this certificate from now on.
func (s *secured) show(client tlstest.Pair) {
	own := client.TLS()
	s.shown.Store(&own)
}

// secure gives a member its files and its flags.
func (s *secured) secure(m *member) {
	s.t.Helper()
	relay, address := processtest.ProxyTo(s.t, m.peer)
	one := &side{dir: s.t.TempDir(), relay: relay}
	s.sides[m] = one
	m.advertised = "https://" + address
	m.tls = &tls.Config{RootCAs: s.trusts, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return s.shown.Load(), nil }}
	s.write(one)
	cert, key, ca := one.file("cert"), one.file("key"), one.file("ca")
	m.flags = append(m.flags,
		"--listen-peer-urls", "https://"+m.peer, "--initial-advertise-peer-urls", m.advertised,
		"--listen-client-urls", "https://"+m.client, "--advertise-client-urls", "https://"+m.client,
		"--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca, "--client-cert-auth",
		"--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", ca, "--peer-client-cert-auth", "--peer-cert-allowed-cn", "member")
}

// exchange gives each member a new certificate of issuer, unless that is nil, and has all trust these authorities.
func (s *secured) exchange(issuer *tlstest.Authority, trusted ...*tlstest.Authority) {
	s.t.Helper()
	s.trusted = trusted
	for _, m := range s.members {
		s.trust(s.sides[m])
	}
	if issuer == nil {
		return
	}
	s.issuer = issuer
	for _, m := range s.members {
		s.certify(s.sides[m])
	}
}

// write writes a member's files.
func (s *secured) write(one *side) {
	s.trust(one)
	s.certify(one)
}

func (s *secured) trust(one *side) {
	var blocks [][]byte
	for _, a := range s.trusted {
		blocks = append(blocks, a.Cert.Raw)
	}
	tlstest.Write(s.t, one.file("ca"), "CERTIFICATE", blocks...)
}

func (s *secured) certify(one *side) {
	own := s.issuer.Issue("member", nil)
	tlstest.Copy(s.t, own.CertFile, one.file("cert"))
	tlstest.Copy(s.t, own.KeyFile, one.file("key"))
}

// reconnect has all members shake hands with each other again, and waits until each has heard from the others: they then agree on what is asked of each.
func (s *secured) reconnect(a *tlstest.Authority, client tlstest.Pair) {
	s.t.Helper()
	for _, m := range s.members {
		s.sides[m].relay.Reset()
	}
	for _, m := range s.members {
		eventually(s.t, m.name+" is connected to the others", func() error {
			metrics, err := ask(m, "/metrics", a, client)
			if err == nil && strings.Count(metrics, "\netcd_network_active_peers{") < 2 {
				err = errors.New("not to all")
			}
			for line := range strings.Lines(metrics) {
				if strings.HasPrefix(line, "etcd_network_active_peers{") && !strings.HasSuffix(line, " 1\n") {
					err = errors.New(line)
				}
			}
			return err
		})
	}
}

// ask makes an HTTP request with that client's certificate: a call of the API as JSON, if path holds a body behind a blank.
func ask(m *member, path string, trusts *tlstest.Authority, client ...tlstest.Pair) (string, error) {
	config := &tls.Config{RootCAs: trusts.Pool()}
	for _, c := range client {
		own := c.TLS()
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: suite.Timeout()}
	path, body, call := strings.Cut(path, " ")
	request := func() (*http.Response, error) { return web.Get("https://" + m.client + path) }
	if call {
		request = func() (*http.Response, error) {
			return web.Post("https://"+m.client+path, "application/json", strings.NewReader(body))
		}
	}
	r, err := request()
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", r.Status, text)
	}
	return string(text), err
}

// All certificates and the authority behind them are exchanged, in the order that docs/security.md gives, while the members run and a client writes.
func TestTLS_CertificatesAndTheirAuthorityAreExchangedWhileTheClusterRuns(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t) // stock etcd reads authorities once
	t.Parallel()
	old, young := tlstest.NewAuthority(t, "old"), tlstest.NewAuthority(t, "young")
	s := startSecured(t, old)
	oldClient, client := old.Issue("client", nil), young.Issue("client", nil)

	// One client goes on all the time.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	writer, writes, done := newClient(t, s.members...), 0, make(chan error, 1)
	go func() {
		for ; ctx.Err() == nil; writes++ {
			within, end := context.WithTimeout(context.Background(), suite.Timeout())
			_, err := writer.Put(within, "written", fmt.Sprint(writes))
			end()
			if err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()

	s.exchange(nil, old, young)
	s.reconnect(old, oldClient)
	s.exchange(young, old, young)
	s.reconnect(young, client)
	s.exchange(nil, young)
	s.reconnect(young, client)
	for _, m := range s.members {
		if _, err := ask(m, "/health", young, oldClient); err == nil {
			t.Errorf("%s: a client of the old authority is still served", m.name)
		}
	}
	cancel()
	if err := <-done; err != nil || writes == 0 {
		t.Errorf("after %d writes: %v", writes, err)
	}
	got, err := newClientWith(t, &tls.Config{RootCAs: young.Pool(), Certificates: []tls.Certificate{client.TLS()}}, s.members...).Get(t.Context(), "written")
	if err != nil || len(got.Kvs) != 1 || got.Kvs[0].Version != int64(writes) {
		t.Errorf("%d writes were acknowledged, and there is %v, error %v", writes, got, err)
	}
	for _, m := range s.members {
		if strings.Contains(m.logText(), `"level":"error"`) {
			t.Errorf("%s logs errors:\n%s", m.name, m.logTail())
		}
	}

	// Both command lines, each with the files that their manuals name.
	for _, tool := range []string{etcdctlBinary, ourEtcdctl(t)} {
		run := func(arguments ...string) (string, error) {
			common := []string{"--endpoints=https://" + s.members[0].client + ",https://" + s.members[1].client, "--cacert=" + young.File}
			text, err := exec.CommandContext(t.Context(), tool, append(common, arguments...)...).CombinedOutput()
			return string(text), err
		}
		shown := []string{"--cert=" + client.CertFile, "--key=" + client.KeyFile}
		for _, c := range []struct{ arguments, want string }{{"put k v", "OK"}, {"get k", "k\nv"}, {"endpoint health --cluster", "is healthy"}, {"member list", "https://" + s.members[2].client}} {
			if text, err := run(append(strings.Fields(c.arguments), shown...)...); err != nil || !strings.Contains(text, c.want) {
				t.Errorf("%s %s: %v\n%s", tool, c.arguments, err, text)
			}
		}
		if text, err := run("get", "k", "--command-timeout=1s"); err == nil {
			t.Errorf("%s without a certificate: %s", tool, text)
		}
	}
}

// newClientWith is newClient with TLS of its own.
func newClientWith(t testing.TB, config *tls.Config, members ...*member) *clientv3.Client {
	t.Helper()
	first := *members[0]
	first.tls = config
	return newClient(t, append([]*member{&first}, members[1:]...)...)
}

// With --listen-client-http-urls, gRPC and HTTP have ports of their own. Both follow the same rules.
func TestTLS_BothPortsFollowTheRulesAboutCertificates(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	a, foreign := tlstest.NewAuthority(t, "authority"), tlstest.NewAuthority(t, "another")
	crl := filepath.Join(t.TempDir(), "crl")
	good, revoked := a.Issue("client", nil), a.Issue("client", nil)
	a.Revoke(crl, revoked)
	web := freeAddress(t)
	m := startSecure(t, a, "--listen-client-http-urls", "https://"+web, "--trusted-ca-file", a.File, "--client-cert-auth", "--client-crl-file", crl)
	onWeb := *m
	onWeb.client = web
	for _, c := range []struct {
		name   string
		client []tlstest.Pair
		served bool
	}{
		{"good", []tlstest.Pair{good}, true},
		{"revoked", []tlstest.Pair{revoked}, false},
		{"expired", []tlstest.Pair{a.Issue("late", tlstest.Expired)}, false},
		{"of another authority", []tlstest.Pair{foreign.Issue("client", nil)}, false},
		{"without a certificate", nil, false},
	} {
		config := &tls.Config{RootCAs: a.Pool()}
		for _, own := range c.client {
			pair := own.TLS()
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
		ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
		if !c.served {
			ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		}
		if _, err := newClientWith(t, config, m).Put(ctx, "k", "v"); (err == nil) != c.served {
			t.Errorf("gRPC, %s: %v", c.name, err)
		}
		cancel()
		if text, err := ask(&onWeb, `/v3/kv/range {"key":"aw=="}`, a, c.client...); (err == nil) != c.served || c.served && !strings.Contains(text, `"value":"dg=="`) {
			t.Errorf("HTTP, %s: %s, error %v", c.name, text, err)
		}
	}
	if !stockEtcd {
		awaitLine(t, m, `"level":"warn"`, "rejected connection on client endpoint", `"remote-addr":"127.0.0.1:`, `"subject":"CN=late"`, `"issuer":"CN=authority"`,
			"x509: certificate has expired or is not yet valid")
	}
}

// Without any files, members make their certificates themselves.
func TestTLS_MembersMakeTheirOwnCertificates(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "--auto-tls", "--peer-auto-tls", "--self-signed-cert-validity=2")
	for _, m := range c.members {
		for i, f := range m.flags {
			m.flags[i] = strings.ReplaceAll(f, "http://", "https://")
		}
		m.tls = &tls.Config{InsecureSkipVerify: true}
		m.start()
	}
	c.awaitServing()
	put(t, newClient(t, c.members...), "k", "v")
	// Who has a member's certificate can check it.
	m := c.members[0]
	text, err := exec.CommandContext(t.Context(), etcdctlBinary, "--endpoints=https://"+m.client, "--cacert="+filepath.Join(m.dir, "fixtures", "client", "cert.pem"), "get", "k").CombinedOutput()
	if err != nil || string(text) != "k\nv\n" {
		t.Errorf("%v: %s", err, text)
	}
	if text, err := exec.CommandContext(t.Context(), etcdctlBinary, "--endpoints=https://"+m.client, "--insecure-skip-tls-verify", "get", "k").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, text)
	}
}
