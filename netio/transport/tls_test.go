package transport

import (
	"crypto/x509"
	"testing"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/node/port"
)

// credentials are those of a member that has this certificate, and takes others of the same authority.
func credentials(t *testing.T, a *tlstest.Authority, own tlstest.Pair) *tls.Credentials {
	t.Helper()
	s, err := tls.Open(config.TLS{CertFile: own.CertFile, KeyFile: own.KeyFile, TrustedCAFile: a.File, ClientCertAuth: true}, &logbook{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTransport_TLS(t *testing.T) {
	authority, foreign := tlstest.NewAuthority(t, "members"), tlstest.NewAuthority(t, "others")
	own := credentials(t, authority, authority.Issue("member", nil))
	dial := func(c *tls.Credentials) func(*Config) { return func(config *Config) { config.TLS = c } }
	a := openOn(t, 1, "https://127.0.0.1:0", own, dial(own))
	b := openOn(t, 2, "https://127.0.0.1:0", own, dial(own))
	introduceAll(a, b)
	reach(t, a, b, 2, "secret")
	reach(t, b, a, 1, "secret")
	a.Send(2, port.Bulk, pattern(1<<20, 0))
	b.inbox.wait(t, "a large message", func(all []arrival) bool { return len(all[len(all)-1].payload) == 1<<20 })

	// Someone with another certificate, and someone without TLS.
	for _, c := range []struct {
		url    string
		change func(*Config)
	}{{b.url, dial(credentials(t, authority, foreign.Issue("stranger", nil)))}, {"http" + b.url[len("https"):], nil}} {
		stranger := open(t, 1, c.change)
		before, _ := b.Peer(1)
		stranger.SetPeers([]port.Peer{{ID: 2, URLs: []string{c.url}}})
		eventually(t, "refusals", func() bool {
			s, _ := stranger.Peer(2)
			return s.DialFailures >= 3
		})
		if after, _ := b.Peer(1); after.HeardSince != before.HeardSince {
			t.Error("a stranger took the place of a peer's connection")
		}
	}
}

// A member tries again and again to reach one whose certificate is of no use. It says so once, and whose certificate that is.
func TestTransport_SaysOnceWhoseCertificateIsRefused(t *testing.T) {
	a := tlstest.NewAuthority(t, "members")
	own, expired := credentials(t, a, a.Issue("good", nil)), credentials(t, a, a.Issue("old", func(c *x509.Certificate) { tlstest.Expired(c) }))
	host := openOn(t, 1, "https://127.0.0.1:0", expired, nil)
	member := openOn(t, 2, "https://127.0.0.1:0", own, func(c *Config) { c.TLS = own })
	member.SetPeers([]port.Peer{{ID: 1, URLs: []string{host.url}}})
	eventually(t, "many attempts", func() bool {
		s, _ := member.Peer(1)
		return s.DialFailures >= 30 // over more than a second: the present time must not make each failure a new one
	})
	if n := member.log.count("peer is unreachable"); n != 1 || member.log.count("subjectCN=old") != 1 || member.log.count("issuerCN=members") != 1 {
		t.Errorf("%d lines: %q", n, member.log.all())
	}
}
