package main

import (
	"crypto/x509"
	"errors"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/cmd/internal/migrate"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// preflight does what prepare.sh does with the settings of a running etcd.
func (in input) preflight(t *testing.T) error {
	p := &migrate.Process{Args: in.args, Environ: in.environ, Dir: t.TempDir()}
	if in.file != "" {
		p.Args = append(slices.Clone(p.Args), "--config-file", tempFile(t, in.file))
	}
	etcd, err := readSettings(p)
	if err != nil {
		return err
	}
	variables, err := etcd.carryOver("/new", "")
	var out strings.Builder
	if err == nil && run("detcd", []string{"migrate", "check"}, variables, &out, &out) != exitOK {
		return errors.New(out.String())
	}
	return err
}

// Each case has one result at the start, and the same one in the migration's preflight.
func TestRestrictions_TakeEffectOrPreventTheStart(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	own := ca.Issue("member", nil)
	nameless := ca.Issue("member", func(c *x509.Certificate) { c.IPAddresses = nil })
	crl := filepath.Join(t.TempDir(), "crl")
	ca.Revoke(crl)
	fill := strings.NewReplacer("$ca", ca.File, "$crl", crl, "$cert", own.CertFile,
		"$key", own.KeyFile, "$nameless", "--peer-client-cert-file="+nameless.CertFile+
			" --peer-client-key-file="+nameless.KeyFile).Replace
	const (
		pair   = "--cert-file=$cert --key-file=$key --advertise-client-urls=https://10.0.0.1:2379 "
		https  = pair + "--listen-client-urls=https://10.0.0.1:2379"
		mutual = " --trusted-ca-file=$ca --client-cert-auth"
		peer   = "--peer-cert-file=$cert --peer-key-file=$key "
		peerCA = peer + "--peer-trusted-ca-file=$ca "
		file   = "listen-client-urls: https://10.0.0.1:2379\n" +
			"client-transport-security:\n  cert-file: $cert\n  key-file: $key\n"
		fileCA = file + "  trusted-ca-file: $ca\n"
	)
	for _, c := range []struct{ args, environ, file, refusal string }{
		{args: https + mutual + " --client-crl-file=$crl"},
		{args: https + ",http://127.0.0.1:1,http://[::1]:1,http://localhost:2" + mutual},
		{args: https + mutual + " --listen-metrics-urls=http://0.0.0.0:2381"},
		{args: https + ",http://0.0.0.0:1"},
		{args: https + ",http://0.0.0.0:1" + mutual, refusal: "does not apply to http://0.0.0.0:1"},
		{args: https + mutual + " --listen-client-http-urls=http://10.0.0.1:1",
			refusal: "does not apply to"},
		{args: pair + mutual, refusal: "no client URL uses TLS"},
		{args: https + " --client-cert-auth", refusal: "--client-cert-auth needs --trusted-ca-file"},
		{args: https + " --client-cert-allowed-hostname=a", refusal: "needs --trusted-ca-file"},
		{args: https + " --client-crl-file=$crl", refusal: "needs --trusted-ca-file"},
		{args: https + mutual + " --client-crl-file=$ca", refusal: "no complete CRL"},
		{args: https + mutual + " --client-cert-allowed-hostname=", refusal: "lists no name"},
		{args: https + " --trusted-ca-file=", environ: "ETCD_TRUSTED_CA_FILE=$ca",
			refusal: "--trusted-ca-file turns that off"},
		{args: https + mutual, environ: "ETCD_TRUSTED_CA_FILE=/other ETCD_CLIENT_CERT_AUTH=false"},

		{args: peerCA + "--peer-client-cert-auth"}, // before the peer URLs change to https
		{args: "--peer-auto-tls"},
		{args: "--peer-auto-tls --peer-trusted-ca-file=$ca", refusal: "with --peer-auto-tls"},
		{args: peer + "--peer-client-cert-auth", refusal: "needs --peer-trusted-ca-file"},
		{args: peer + "--peer-cert-allowed-cn=member", refusal: "needs --peer-trusted-ca-file"},
		{args: peerCA + "--peer-cert-allowed-cn=", refusal: "lists no name"},
		{args: peerCA, environ: "ETCD_PEER_CERT_ALLOWED_HOSTNAME=,", refusal: "lists no name"},
		{args: peerCA, environ: "ETCD_PEER_CERT_ALLOWED_CN="},
		{args: peerCA + "$nameless", refusal: "no IP address or DNS name"},
		{args: peerCA + "$nameless --peer-cert-allowed-cn=member"},
		{args: peerCA + "$nameless --peer-skip-client-san-verification"},

		{file: file + "  allowed-cn: [a]", refusal: "needs --trusted-ca-file"},
		{file: file + "client-cert-auth: true", refusal: "under client-transport-security"},
		{file: file + "  trusted_ca_file: $ca", refusal: "as trusted-ca-file under"},
		{file: file + "  ca-file: $ca", refusal: "as trusted-ca-file under"},
		{file: fileCA + "  alowed-cn: [a]", refusal: "alowed-cn"},
		{file: fileCA + "  crl-file: $crl", refusal: "as client-crl-file under"},
		{file: fileCA + "allowed-cn: [a]", refusal: "as allowed-cn under"},
		{file: fileCA + "tls-cipher-suites: [a]", refusal: "looks like a security setting"},
		{file: fileCA + "client-transport-security: {auto-tls: true}", refusal: "give it once"},
		{file: file + "---\n" + fileCA, refusal: "give it once"},
		{file: "client_transport_security: {client-cert-auth: true}", refusal: "would be ignored"},
		{file: "ClientTLSInfo: {AllowedCN: a}", refusal: "under client-transport-security"},
		{file: fileCA + "peer-transport-security: {peer-trusted-ca-file: $ca}",
			refusal: "as trusted-ca-file under peer-transport-security"},
		{file: file, args: mutual, refusal: "beside a configuration file"},
		{file: file, environ: "ETCD_TRUSTED_CA_FILE=$ca", refusal: "beside a configuration file"},
		{file: fileCA, args: "--tls-min-version=TLS1.3", refusal: "beside a configuration file"},
		{file: "#" + strings.Repeat(" ", maxFileBytes), refusal: "larger than 1 MiB"},

		// Ignored settings that restrict nothing, or nothing more.
		{file: fileCA, args: mutual, environ: "ETCD_PEER_CLIENT_CERT_AUTH=false ETCD_NAME=a"},
		{file: fileCA + "  ca-file: $ca\n  skip-client-san-verification: true\nclient-cert-auth: true"},
		{file: "peer-transport-security:\n  cert-file: $cert\n  key-file: $key\n" +
			"  peer-client-cert-auth: true\n  trusted-ca-file: $ca\n  auto-tls: true"},
		{file: "name: a\nname: b\nenable-v2: false\nproxy: 'off'\nproxy-failure-wait: 5000\n" +
			"discovery:\ndebug: false\nlog-package-levels:\ncors:\ntls-min-version: TLS1.2\n" +
			"client-transport-security:\n  ca-file:\n  client-cert-auth: false\n  allowed-cn:\n" +
			"peer-transport-security:\n  peer-client-cert-auth: false\n  allowed-cn: []\n" +
			"discovery-config: {client: {auth: {password: a}, secure: {cacert: a}}}"},
		{args: https, environ: "ETCD_CA_FILE=$ca ETCD_PEER_CERT_ALLOWED_CN="},
	} {
		in := input{args: strings.Fields(fill(c.args)), environ: strings.Fields(fill(c.environ)),
			file: fill(c.file)}
		cfg, err := in.load(t)
		if err == nil {
			err = server.CheckTLS(&cfg)
		}
		for when, err := range map[string]error{"start": err, "preflight": in.preflight(t)} {
			if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s with %.300q: %v", when, c, err)
			}
		}
	}
}

func TestRestrictions_AllowedCNOfEtcdsFileIsAName(t *testing.T) {
	for _, value := range []string{`["off"]`, `"off"`} {
		cfg, err := input{file: "client-transport-security: {allowed-cn: " + value + "}"}.load(t)
		if err != nil || !slices.Equal(cfg.ClientTLS.AllowedCNs, []string{"off"}) {
			t.Errorf("%s: got %q, %v", value, cfg.ClientTLS.AllowedCNs, err)
		}
	}
}

func TestRestrictions_OfTheChartAreNotTurnedOff(t *testing.T) {
	for _, in := range []input{
		{chartFile: "client-transport-security: {client-cert-auth: false}",
			environ: []string{"ETCD_CLIENT_CERT_AUTH=true"}},
		{args: []string{"--trusted-ca-file="}, environ: []string{"ETCD_CFG_TRUSTED_CA_FILE=/ca"}},
	} {
		if _, err := in.load(t); err == nil || !strings.Contains(err.Error(), "turns that off") {
			t.Errorf("%+v: got %v", in, err)
		}
	}
}

func TestConfigFile_NestingTakesLinearMemory(t *testing.T) {
	const depth = 1000
	file := "socket-options: " + strings.Repeat("{"+strings.Repeat("a", 500)+": ", depth) + "1" +
		strings.Repeat("}", depth)
	path := tempFile(t, file)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := newOptions().parseFile(path)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; err != nil || used > 100*uint64(len(file)) {
		t.Errorf("%d bytes take %d bytes: %v", len(file), used, err)
	}
}
