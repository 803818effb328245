package tls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/port"
)

// logbook keeps the lines.
type logbook struct {
	mu    sync.Mutex
	lines []string
}

func (l *logbook) Log(level port.Level, msg string, kv ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, fmt.Sprint(level, " ", msg, " ", fmt.Sprintln(kv...)))
}

func (*logbook) Muted() bool { return false }

// take returns the lines since the last call.
func (l *logbook) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.lines
	l.lines = nil
	return lines
}

func open(t *testing.T, c config.TLS) (*Credentials, *logbook) {
	t.Helper()
	log := &logbook{}
	s, err := Open(c, log)
	if err != nil {
		t.Fatal(err)
	}
	return s, log
}

// meet has a client and a server shake hands over TCP, and exchange a byte: with TLS 1.3 a client hears only then that it was refused.
func meet(t *testing.T, server *Credentials, client func(context.Context, net.Conn) (*Conn, error)) (served, dialled error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			done <- err
			return
		}
		defer conn.Close()
		secure := server.Server(conn)
		if err = secure.HandshakeContext(ctx); err == nil {
			_, err = secure.Write([]byte{1})
		}
		done <- err
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	secure, err := client(ctx, conn)
	if err == nil {
		_, err = io.ReadFull(secure, make([]byte, 1))
	}
	conn.Close()
	return <-done, err
}

// as dials with these credentials.
func as(s *Credentials) func(context.Context, net.Conn) (*Conn, error) {
	return func(ctx context.Context, conn net.Conn) (*Conn, error) { return s.Client(ctx, conn, "127.0.0.1") }
}

// with is a client with a configuration of its own.
func with(c *tls.Config) func(context.Context, net.Conn) (*Conn, error) {
	return func(ctx context.Context, conn net.Conn) (*Conn, error) {
		c.ServerName = "127.0.0.1"
		secure := tls.Client(conn, c)
		return secure, secure.HandshakeContext(ctx)
	}
}

// showing is a client that shows that certificate, whatever the server asks for, as etcd's clients do.
func showing(p tlstest.Pair, trusts *tlstest.Authority) *tls.Config {
	own := p.TLS()
	return &tls.Config{RootCAs: trusts.Pool(), GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }}
}

func of(p tlstest.Pair, a *tlstest.Authority) config.TLS {
	return config.TLS{CertFile: p.CertFile, KeyFile: p.KeyFile, TrustedCAFile: a.File, ClientCertAuth: true}
}

func TestCredentials_WhoeverBreaksARuleIsRefused(t *testing.T) {
	ours, foreign := tlstest.NewAuthority(t, "ours"), tlstest.NewAuthority(t, "foreign")
	member := ours.Issue("member", nil)
	crl := filepath.Join(t.TempDir(), "crl")
	revoked := ours.Issue("member", nil)
	ours.Revoke(crl, revoked)
	elsewhere := func(c *x509.Certificate) { c.IPAddresses = []net.IP{net.IPv4(192, 0, 2, 1)} }
	anywhere := func(c *x509.Certificate) { c.IPAddresses = nil }
	for name, c := range map[string]struct {
		rule   func(*config.TLS)
		client tlstest.Pair
		want   string // in the server's error; empty: it is served
	}{
		"good":                    {nil, ours.Issue("client", nil), ""},
		"expired":                 {nil, ours.Issue("client", tlstest.Expired), "x509: certificate has expired"},
		"of an unknown authority": {nil, foreign.Issue("client", nil), "x509: certificate signed by unknown authority"},
		"only for servers": {nil, ours.Issue("client", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }),
			"x509: certificate specifies an incompatible key usage"},

		"not revoked":      {func(c *config.TLS) { c.CRLFile = crl }, member, ""},
		"revoked":          {func(c *config.TLS) { c.CRLFile = crl }, revoked, fmt.Sprintf("certificate serial %x revoked", revoked.Cert.SerialNumber)},
		"of an allowed CN": {func(c *config.TLS) { c.AllowedCNs = []string{"other", "member"} }, member, ""},
		"of another CN":    {func(c *config.TLS) { c.AllowedCNs = []string{"other"} }, member, "client certificate authentication failed"},
		"of an allowed host": {func(c *config.TLS) { c.AllowedHostnames = []string{"b.example", "a.example"} },
			ours.Issue("", func(c *x509.Certificate) { c.DNSNames = []string{"*.example"} }), ""},
		"of another host": {func(c *config.TLS) { c.AllowedHostnames = []string{"a.example"} }, member, "client certificate authentication failed"},

		"for its address":      {func(c *config.TLS) { c.CheckAddress = true }, member, ""},
		"for no address":       {func(c *config.TLS) { c.CheckAddress = true }, ours.Issue("", anywhere), ""},
		"for another address":  {func(c *config.TLS) { c.CheckAddress = true }, ours.Issue("", elsewhere), `"127.0.0.1" does not match any`},
		"its address is moot":  {nil, ours.Issue("", elsewhere), ""},
		"for the host it's on": {func(c *config.TLS) { c.CheckAddress = true }, ours.Issue("", func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, []string{"localhost"} }), ""},
	} {
		t.Run(name, func(t *testing.T) {
			config := of(member, ours)
			if c.rule != nil {
				c.rule(&config)
			}
			s, log := open(t, config)
			served, dialled := meet(t, s, with(showing(c.client, ours)))
			if c.want == "" {
				if served != nil || dialled != nil {
					t.Fatalf("not served: %v; the client: %v", served, dialled)
				}
				return
			}
			if served == nil || dialled == nil || !strings.Contains(served.Error(), c.want) {
				t.Fatalf("the server: %v, want %q; the client: %v", served, c.want, dialled)
			}
			// The line names whose certificate it was.
			here, there := net.Pipe()
			defer here.Close()
			defer there.Close()
			NewRejections(log, "peer").Record(tls.Server(here, &tls.Config{}), served)
			lines := log.take()
			if len(lines) != 1 || !strings.Contains(lines[0], "rejected connection on peer endpoint remote-addr pipe") ||
				!strings.Contains(lines[0], fmt.Sprintf("subject %v issuer %v error", c.client.Cert.Subject, c.client.Cert.Issuer)) {
				t.Errorf("lines %q", lines)
			}
		})
	}
}

func TestCredentials_AnonymousClientsAreServedUnlessACertificateIsAskedFor(t *testing.T) {
	a := tlstest.NewAuthority(t, "a")
	pair := a.Issue("server", nil)
	anonymous := func() func(context.Context, net.Conn) (*Conn, error) { return with(&tls.Config{RootCAs: a.Pool()}) }
	s, _ := open(t, config.TLS{CertFile: pair.CertFile, KeyFile: pair.KeyFile, CheckAddress: true})
	if served, dialled := meet(t, s, anonymous()); served != nil || dialled != nil {
		t.Errorf("%v, %v", served, dialled)
	}
	s, _ = open(t,
		config.TLS{CertFile: pair.CertFile, KeyFile: pair.KeyFile, TrustedCAFile: a.File})
	if served, dialled := meet(t, s, anonymous()); served == nil || dialled == nil {
		t.Error("a client without a certificate is served")
	}
}

// Both sides are made of files that are exchanged one after the other, while the same credentials go on.
func TestCredentials_FilesAreExchangedWhileTheyAreInUse(t *testing.T) {
	old, young := tlstest.NewAuthority(t, "old"), tlstest.NewAuthority(t, "young")
	first, second := old.Issue("first", nil), young.Issue("second", nil)
	dir := t.TempDir()
	c := config.TLS{CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), TrustedCAFile: filepath.Join(dir, "ca"), CRLFile: filepath.Join(dir, "crl")}
	use := func(p tlstest.Pair) {
		tlstest.Copy(t, p.CertFile, c.CertFile)
		tlstest.Copy(t, p.KeyFile, c.KeyFile)
	}
	trust := func(all ...*tlstest.Authority) {
		var blocks [][]byte
		for _, a := range all {
			blocks = append(blocks, a.Cert.Raw)
		}
		tlstest.Write(t, c.TrustedCAFile, "CERTIFICATE", blocks...)
	}
	use(first)
	trust(old)
	old.Revoke(c.CRLFile)
	s, log := open(t, c)
	step := func(what string, client func(context.Context, net.Conn) (*Conn, error), good bool) {
		t.Helper()
		served, dialled := meet(t, s, client)
		if (served == nil && dialled == nil) != good {
			t.Errorf("%s: the server: %v, the client: %v", what, served, dialled)
		}
	}
	stranger := with(showing(second, old))
	step("as it began", as(s), true)
	step("a client of an authority that is not trusted yet", stranger, false)
	trust(old, young)
	step("with both authorities", as(s), true)
	step("a client of an authority that is trusted now", stranger, true)
	use(second)
	step("with a new certificate", as(s), true)
	step("a client that knows only the old authority", stranger, false)
	trust(young)
	step("without the old authority", as(s), true)
	step("a client of the old authority", with(showing(first, young)), false)
	if lines := log.take(); len(lines) != 3 || strings.Count(strings.Join(lines, ""), "reloaded TLS files") != 3 {
		t.Errorf("three changes were logged as %q", lines)
	}

	// What can't be used leaves everything as it was, and is logged once.
	for file, damage := range map[string]func() error{
		c.CertFile:      func() error { return os.Truncate(c.CertFile, 100) },
		c.KeyFile:       func() error { return os.Remove(c.KeyFile) },
		c.TrustedCAFile: func() error { return os.Truncate(c.TrustedCAFile, 0) },
		c.CRLFile:       func() error { return os.WriteFile(c.CRLFile, []byte("half a li"), 0o600) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			step("with a damaged "+filepath.Base(file), as(s), true)
		}
		if lines := log.take(); len(lines) != 1 || !strings.Contains(lines[0], "failed to reload TLS files") || !strings.Contains(lines[0], file) {
			t.Errorf("a damaged file is logged as %q", lines)
		}
		use(second)
		trust(young)
		young.Revoke(c.CRLFile)
		step("after "+filepath.Base(file)+" was repaired", as(s), true)
		log.take()
	}
	young.Revoke(c.CRLFile, second)
	step("revoked", as(s), false)
}

func TestClient_ShowsTheCertificateForDiallingAndChecksTheOtherOne(t *testing.T) {
	a := tlstest.NewAuthority(t, "a")
	server, dialler := a.Issue("server", nil), a.Issue("dialler", nil)
	crl := filepath.Join(t.TempDir(), "crl")
	a.Revoke(crl)
	picky := of(server, a)
	picky.AllowedCNs = []string{"dialler"}
	listening, _ := open(t, picky)
	c := of(server, a)
	c.CRLFile = crl
	same, _ := open(t, c)
	c.DialCertFile, c.DialKeyFile = dialler.CertFile, dialler.KeyFile
	apart, _ := open(t, c)
	if served, _ := meet(t, listening, as(same)); served == nil {
		t.Error("the certificate for listening was taken for that for dialling")
	}
	if served, dialled := meet(t, listening, as(apart)); served != nil || dialled != nil {
		t.Errorf("with a certificate for dialling: %v, %v", served, dialled)
	}
	a.Revoke(crl, server)
	if _, dialled := meet(t, listening, as(apart)); dialled == nil || !strings.Contains(dialled.Error(), "revoked") {
		t.Errorf("a server whose certificate is revoked: %v", dialled)
	}
}

func TestRejections_LookingWhetherThePortIsOpenIsNoWarning(t *testing.T) {
	here, there := net.Pipe()
	defer here.Close()
	defer there.Close()
	log := &logbook{}
	r := NewRejections(log, "client")
	for _, err := range []error{io.EOF, io.EOF, errors.New("a"), errors.New("a")} {
		r.Record(tls.Server(here, &tls.Config{}), err)
	}
	lines := log.take()
	if len(lines) != 3 || !strings.HasPrefix(lines[1], fmt.Sprint(port.Debug, " ")) || !strings.HasPrefix(lines[2], fmt.Sprint(port.Warn, " ")) {
		t.Errorf("%q", lines)
	}
}

// A client may go on with an earlier session: that saves both sides most of a handshake. It does
// not show its certificate again, so that must not be a way round the rules of today. As in
// production, each connection has a configuration of its own.
func TestCredentials_AnEarlierSessionIsNoWayRoundTheRules(t *testing.T) {
	a, other := tlstest.NewAuthority(t, "a"), tlstest.NewAuthority(t, "other")
	server, client := a.Issue("server", nil), a.Issue("client", nil)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			dir := t.TempDir()
			c := config.TLS{CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), TrustedCAFile: filepath.Join(dir, "ca"), CRLFile: filepath.Join(dir, "crl"), MaxVersion: version}
			use := func(p tlstest.Pair) {
				tlstest.Copy(t, p.CertFile, c.CertFile)
				tlstest.Copy(t, p.KeyFile, c.KeyFile)
			}
			use(server)
			tlstest.Copy(t, a.File, c.TrustedCAFile)
			a.Revoke(c.CRLFile)
			s, _ := open(t, c)
			mine := showing(client, a)
			mine.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			resumed := false
			again := func(ctx context.Context, conn net.Conn) (*Conn, error) {
				secure, err := with(mine)(ctx, conn)
				resumed = err == nil && secure.ConnectionState().DidResume
				return secure, err
			}
			served := func(what string, goesOn bool) {
				t.Helper()
				if served, dialled := meet(t, s, again); served != nil || dialled != nil {
					t.Fatalf("%s: the server: %v, the client: %v", what, served, dialled)
				}
				if resumed != goesOn {
					t.Errorf("%s: went on with the session: %v", what, resumed)
				}
			}
			served("the first time", false)
			served("the second time", true)
			use(a.Issue("server", nil))
			served("after the server's certificate was exchanged", false)
			served("and again", true)
			tlstest.Write(t, c.TrustedCAFile, "CERTIFICATE", a.Cert.Raw, other.Cert.Raw)
			served("with one more authority", false)
			served("and again", true)
			a.Revoke(c.CRLFile, other.Issue("somebody else", nil))
			served("with another list of the revoked", true)
			a.Revoke(c.CRLFile, client)
			if served, _ := meet(t, s, again); served == nil {
				t.Error("a revoked client went on with its session")
			}
			a.Revoke(c.CRLFile)
			served("pardoned", resumed)
			tlstest.Copy(t, other.File, c.TrustedCAFile)
			if served, _ := meet(t, s, again); served == nil {
				t.Error("a client of an authority that is trusted no more went on with its session")
			}
		})
	}
}

func TestCredentials_VersionsAndCipherSuites(t *testing.T) {
	a := tlstest.NewAuthority(t, "a")
	pair := a.Issue("server", nil)
	const chosen, other = tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
	for _, c := range []struct {
		min, max uint16
		suites   []uint16
		client   *tls.Config
		good     bool
	}{
		{0, 0, nil, &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}, false},
		{0, 0, nil, &tls.Config{MaxVersion: tls.VersionTLS12}, true},
		{tls.VersionTLS13, 0, nil, &tls.Config{MaxVersion: tls.VersionTLS12}, false},
		{0, tls.VersionTLS12, nil, &tls.Config{MinVersion: tls.VersionTLS13}, false},
		{0, 0, []uint16{chosen}, &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{chosen}}, true},
		{0, 0, []uint16{chosen}, &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{other}}, false},
	} {
		s, _ := open(t, config.TLS{CertFile: pair.CertFile, KeyFile: pair.KeyFile, MinVersion: c.min, MaxVersion: c.max, CipherSuites: c.suites})
		c.client.RootCAs = a.Pool()
		if served, dialled := meet(t, s, with(c.client)); (served == nil && dialled == nil) != c.good {
			t.Errorf("versions %x to %x, suites %x, client %x to %x with %x: %v, %v", c.min, c.max, c.suites, c.client.MinVersion, c.client.MaxVersion, c.client.CipherSuites, served, dialled)
		}
	}
}

func TestOpen_SaysWhatIsWrong(t *testing.T) {
	a := tlstest.NewAuthority(t, "a")
	one, other := a.Issue("one", nil), a.Issue("other", nil)
	none := filepath.Join(t.TempDir(), "none")
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for want, c := range map[string]config.TLS{
		"KeyFile and CertFile must both be present":                {CertFile: one.CertFile},
		"ClientKeyFile and ClientCertFile must both be present":    {DialKeyFile: one.KeyFile},
		"AllowedCNs and AllowedHostnames are mutually exclusive":   {AllowedCNs: []string{"a"}, AllowedHostnames: []string{"b"}},
		one.CertFile + ", " + other.KeyFile + ": tls: private key": {CertFile: one.CertFile, KeyFile: other.KeyFile},
		none:                                      {CertFile: one.CertFile, KeyFile: one.KeyFile, TrustedCAFile: none},
		empty + ": no CA certificate found":       {TrustedCAFile: empty},
		empty + ": CRL 1: x509: malformed":        {CertFile: one.CertFile, KeyFile: one.KeyFile, CRLFile: empty},
		one.KeyFile + ": no CA certificate found": {TrustedCAFile: one.KeyFile},
	} {
		if _, err := Open(c, &logbook{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", c, err, want)
		}
	}
}

// An error that comes again at each attempt is told once only if it is the same each time.
func TestClient_SaysWhoseCertificateHasExpiredAndNotWhatTimeItIs(t *testing.T) {
	suite.Long(t, suite.RealTime)
	a := tlstest.NewAuthority(t, "a")
	s, log := open(t, of(a.Issue("server", tlstest.Expired), a))
	if lines := log.take(); len(lines) != 1 || !strings.Contains(lines[0], "this member's certificate has expired") {
		t.Errorf("at the start it says %q", lines)
	}
	var said []string
	for range 2 {
		_, dialled := meet(t, s, as(s))
		if got := fmt.Sprint(RejectionFields(dialled)...); dialled == nil || got != "subject CN=server issuer CN=a" && got != "subjectCN=serverissuerCN=a" {
			t.Fatalf("%v, refused %q", dialled, got)
		}
		said = append(said, dialled.Error())
		time.Sleep(time.Second + 10*time.Millisecond) // the present time, in seconds, is part of Go's own words
	}
	if said[0] != said[1] || !strings.Contains(said[0], "certificate has expired or is not yet valid: CN=server is valid from") {
		t.Errorf("%q", said)
	}
}

func TestSelfSign_MakesACertificateOnceAndAgainWhenItIsOfNoUse(t *testing.T) {
	dir := t.TempDir()
	began := func() []byte {
		t.Helper()
		s, _ := open(t, config.TLS{Auto: true, AutoYears: 1})
		if err := s.SelfSign(dir, []string{"127.0.0.1:1", "localhost:1"}); err != nil {
			t.Fatal(err)
		}
		if served, dialled := meet(t, s, as(s)); served != nil || dialled != nil {
			t.Fatal(served, dialled)
		}
		// Who has the certificate can check it.
		trusting, _ := open(t, config.TLS{TrustedCAFile: filepath.Join(dir, "cert.pem")})
		if served, dialled := meet(t, s, as(trusting)); served != nil || dialled != nil {
			t.Fatal(served, dialled)
		}
		return s.serverCert.get().Leaf.Raw
	}
	first := string(began())
	if string(began()) != first {
		t.Error("a second start made another certificate")
	}
	a := tlstest.NewAuthority(t, "a")
	expired := a.Issue("", tlstest.Expired)
	for name, spoil := range map[string]func(){
		"expired": func() {
			tlstest.Copy(t, expired.CertFile, filepath.Join(dir, "cert.pem"))
			tlstest.Copy(t, expired.KeyFile, filepath.Join(dir, "key.pem"))
		},
		"empty": func() { os.Truncate(filepath.Join(dir, "key.pem"), 0) },
	} {
		spoil()
		if now := string(began()); now == first || now == string(expired.Cert.Raw) {
			t.Errorf("%s: it is still used", name)
		}
	}
	s, _ := open(t, config.TLS{Auto: true})
	if err := s.SelfSign(t.TempDir(), nil); err == nil {
		t.Error("a certificate for 0 years was made")
	}
}

// Certificates that are given must be checked, whether or not others would have been made.
func TestSelfSign_GivenCertificatesStillCount(t *testing.T) {
	a, other := tlstest.NewAuthority(t, "a"), tlstest.NewAuthority(t, "other")
	pair, foreign := a.Issue("a", nil), other.Issue("other", nil)
	s, _ := open(t, config.TLS{CertFile: pair.CertFile, KeyFile: pair.KeyFile, Auto: true, AutoYears: 1})
	if err := s.SelfSign(t.TempDir(), nil); err != nil {
		t.Fatal(err)
	}
	server, _ := open(t, config.TLS{CertFile: foreign.CertFile, KeyFile: foreign.KeyFile})
	_, dialled := meet(t, server, as(s))
	var refused *tls.CertificateVerificationError
	if !errors.As(dialled, &refused) {
		t.Errorf("a server of an unknown authority was accepted: %v", dialled)
	}
}

// A member that was found through a domain shows the domain's certificate, wherever it is dialled.
func TestClient_MayWantAnotherNameThanTheHost(t *testing.T) {
	a := tlstest.NewAuthority(t, "a")
	s, _ := open(t, of(a.Issue("server", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = []string{"cluster.test"}, nil }), a))
	for name, fits := range map[string]bool{"cluster.test": true, "other.test": false, "": false} {
		c := of(a.Issue("client", nil), a)
		c.ServerName = name
		client, _ := open(t, c)
		if _, err := meet(t, s, as(client)); (err == nil) != fits {
			t.Errorf("where %q is wanted: %v", name, err)
		}
	}
}
