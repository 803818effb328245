package server

import (
	"context"
	cryptotls "crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// Package embed calls Start, without the checks of cmd/detcd.
func TestStart_RefusesRestrictionsWithoutEffect(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	nameless := ca.Issue("member", func(c *x509.Certificate) { c.IPAddresses = nil })
	for want, adjust := range map[string]func(*config.Member){
		"no client URL uses TLS":       func(c *config.Member) { c.ClientTLS.TrustedCAFile = ca.File },
		"needs --peer-trusted-ca-file": func(c *config.Member) { c.PeerTLS.AllowedCNs = []string{"member"} },
		"no IP address or DNS name":    func(c *config.Member) { c.PeerTLS = mutualTLS(ca, nameless, "") },
	} {
		c := loopback(t)
		adjust(&c)
		s, err := Start(c)
		if err == nil {
			s.Close(context.Background())
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func mutualTLS(ca *tlstest.Authority, own tlstest.Pair, crl string) config.TLS {
	return config.TLS{CertFile: own.CertFile, KeyFile: own.KeyFile, TrustedCAFile: ca.File,
		CRLFile: crl}
}

func TestRevocation_EndsAWatch(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ca := tlstest.NewAuthority(t, "ca")
	app, crl := ca.Issue("app", nil), filepath.Join(t.TempDir(), "crl")
	ca.Revoke(crl)
	c := loopback(t)
	c.ListenClientURLs = []url.URL{{Scheme: "https", Host: "127.0.0.1:0"}}
	c.ClientTLS = mutualTLS(ca, ca.Issue("member", nil), crl)
	conn, err := cryptotls.Dial("tcp", start(t, c).ClientAddr().String(),
		&cryptotls.Config{RootCAs: ca.Pool(), Certificates: []cryptotls.Certificate{app.TLS()}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = io.WriteString(conn, "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\n"+
		"Content-Length: 33\r\n\r\n"+`{"create_request":{"key":"aw=="}}`)
	err = errors.Join(err, conn.SetDeadline(time.Now().Add(suite.Timeout())))
	status := make([]byte, len("HTTP/1.1 200"))
	if _, readErr := io.ReadFull(conn, status); err != nil || string(status) != "HTTP/1.1 200" {
		t.Fatalf("the watch does not begin: %q, %v, %v", status, err, readErr)
	}
	ca.Revoke(crl, app)
	_, err = io.Copy(io.Discard, conn)
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		t.Error("the watch outlives its certificate")
	}
}

func TestRevocation_DisconnectsAPeer(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ca := tlstest.NewAuthority(t, "ca")
	crl := filepath.Join(t.TempDir(), "crl")
	ca.Revoke(crl)
	var last tlstest.Pair
	servers := startThree(t, func(c *config.Member) {
		last = ca.Issue(c.Name, nil)
		c.PeerTLS = mutualTLS(ca, last, crl)
		c.ListenPeerURLs[0].Scheme = "https" // shared with AdvertisePeerURLs
		c.InitialCluster = strings.ReplaceAll(c.InitialCluster, "http:", "https:")
	})
	ca.Revoke(crl, last)
	if !processtest.Poll(suite.Timeout(), 10*time.Millisecond, func() bool {
		return servers[2].instance().driver.Status().Leader == 0
	}) {
		t.Error("the revoked member still has a leader")
	}
}
