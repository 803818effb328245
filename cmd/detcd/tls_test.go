package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/config"
)

func TestTLS_EachFlagFindsItsPlace(t *testing.T) {
	common := []string{"--self-signed-cert-validity=3", "--tls-min-version=TLS1.2", "--tls-max-version=TLS1.3",
		"--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"}
	versions := config.TLS{AutoYears: 3, MinVersion: 0x303, MaxVersion: 0x304, CipherSuites: []uint16{0xc02f, 0xcca9}}
	with := func(change func(*config.TLS)) config.TLS {
		c := versions
		change(&c)
		return c
	}
	skips := with(func(c *config.TLS) { c.AllowNamelessPeers = true })
	for _, c := range []struct {
		args          string
		clients, peer config.TLS
	}{
		{"", versions, with(func(c *config.TLS) { c.CheckAddress = true })},
		{"--cert-file=c --key-file=k --trusted-ca-file=a --client-cert-auth --client-crl-file=r --client-cert-allowed-hostname=x,y --peer-skip-client-san-verification",
			with(func(c *config.TLS) {
				c.CertFile, c.KeyFile, c.TrustedCAFile, c.ClientCertAuth, c.CRLFile, c.AllowedHostnames = "c", "k", "a", true, "r", []string{"x", "y"}
			}), skips},
		{"--client-cert-allowed-cn=x,y --peer-skip-client-san-verification",
			with(func(c *config.TLS) { c.AllowedCNs = []string{"x", "y"} }), skips},
		{"--peer-cert-file=c --peer-key-file=k --peer-client-cert-file=dc --peer-client-key-file=dk --peer-trusted-ca-file=a --peer-client-cert-auth --peer-crl-file=r " +
			"--peer-cert-allowed-cn=x,y --peer-cert-allowed-hostname=z", versions,
			with(func(c *config.TLS) {
				c.CertFile, c.KeyFile, c.DialCertFile, c.DialKeyFile, c.TrustedCAFile, c.ClientCertAuth, c.CRLFile = "c", "k", "dc", "dk", "a", true, "r"
				c.AllowedCNs, c.AllowedHostnames, c.CheckAddress = []string{"x", "y"}, []string{"z"}, true
			})},
		{"--auto-tls --client-cert-auth --peer-auto-tls",
			with(func(c *config.TLS) { c.Auto, c.ClientCertAuth = true, true }), with(func(c *config.TLS) { c.Auto, c.CheckAddress = true, true })},
		{"--peer-auto-tls --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a", versions,
			with(func(c *config.TLS) {
				c.Auto, c.CertFile, c.KeyFile, c.TrustedCAFile, c.CheckAddress = true, "c", "k", "a", true
			})},
	} {
		o, err := parseOptions(t, append(strings.Fields(c.args), common...), nil)
		if err != nil {
			t.Fatal(err)
		}
		cfg, _, err := o.serverConfig()
		if err != nil {
			t.Fatal(err)
		}
		for _, side := range []struct{ got, want config.TLS }{{cfg.ClientTLS, c.clients}, {cfg.PeerTLS, c.peer}} {
			if !same(side.got, side.want) {
				t.Errorf("%s:\n%+v, want\n%+v", c.args, side.got, side.want)
			}
		}
	}
}

// same compares all fields; an empty list is none.
func same(a, b config.TLS) bool {
	for _, c := range []*config.TLS{&a, &b} {
		for _, list := range []*[]string{&c.AllowedCNs, &c.AllowedHostnames} {
			if len(*list) == 0 {
				*list = nil
			}
		}
	}
	return reflect.DeepEqual(a, b)
}

func TestTLS_KeysIgnoreCaseAsInEtcd(t *testing.T) {
	cfg, err := input{file: "Client-Transport-Security: {Allowed-CN: [a], Client-Cert-Auth: true}\n" +
		"TLS-Min-Version: TLS1.3\nPeerTLSInfo: {}"}.load(t)
	want := config.TLS{AllowedCNs: []string{"a"}, ClientCertAuth: true, MinVersion: 0x304, AutoYears: 1}
	if err != nil || !reflect.DeepEqual(cfg.ClientTLS, want) {
		t.Errorf("got %+v, error %v", cfg.ClientTLS, err)
	}
}
