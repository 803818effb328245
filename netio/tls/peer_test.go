package tls

import (
	"crypto/x509"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

func nameless(c *x509.Certificate) { c.IPAddresses = nil }

// The rule is the same for another's certificate and for the member's own, so a member that starts
// is accepted by peers with the same settings.
func TestOpenPeer_NamelessCertificateIsNoMember(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	member, app := ca.Issue("member", nil), ca.Issue("app", nameless)
	for name, c := range map[string]struct {
		adjust   func(*config.TLS)
		accepted bool
	}{
		"with the address check": {func(c *config.TLS) { c.CheckAddress = true }, false},
		"without it":             {func(*config.TLS) {}, false},
		"an allowed name":        {func(c *config.TLS) { c.AllowedCNs = []string{"app"} }, true},
		"the skip flag":          {func(c *config.TLS) { c.AllowNamelessPeers = true }, true},
	} {
		settings := of(member, ca)
		c.adjust(&settings)
		server, err := OpenPeer(settings, &logbook{})
		if err != nil {
			t.Fatal(err)
		}
		if served, _ := meet(t, server, with(showing(app, ca))); (served == nil) != c.accepted {
			t.Errorf("%s: handshake: %v", name, served)
		}
		dials, serves := settings, settings
		dials.DialCertFile, dials.DialKeyFile = app.CertFile, app.KeyFile
		serves.CertFile, serves.KeyFile = app.CertFile, app.KeyFile
		for _, own := range []config.TLS{dials, serves} {
			_, err := OpenPeer(own, &logbook{})
			if (err == nil) != c.accepted || err != nil && !strings.Contains(err.Error(), "allowed-cn") {
				t.Errorf("%s: start: %v", name, err)
			}
		}
	}
}

func TestOpenPeer_KeepsItsCertificateIfTheNextIsNameless(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	member, next := ca.Issue("member", nil), ca.Issue("member", nameless)
	cr, err := OpenPeer(of(member, ca), &logbook{})
	if err != nil {
		t.Fatal(err)
	}
	tlstest.Copy(t, next.CertFile, member.CertFile)
	tlstest.Copy(t, next.KeyFile, member.KeyFile)
	if served, dialled := meet(t, cr, as(cr)); served != nil || dialled != nil || !cr.ReloadFails() {
		t.Errorf("handshake: %v, %v; the reload fails: %v", served, dialled, cr.ReloadFails())
	}
}
