package charthook

import (
	"bytes"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/detcd/detcd/cmd/internal/certs"
	"github.com/detcd/detcd/netio/tls"
)

var request = Certificates{Hosts: []string{"kv-client", "*.kv.ns.svc"}, Users: []string{"root"}}

// issued is the content of a Secret.
type issued struct {
	cert *x509.Certificate
	cas  []byte
}

func mustIssue(t *testing.T, r *Release, c Certificates) map[string]issued {
	t.Helper()
	if err := r.IssueCertificates(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	all := map[string]issued{}
	for _, suffix := range []string{"server", "peer", "client", "user-" + c.Users[len(c.Users)-1]} {
		s, err := get[secret](t.Context(), r.api, "secrets/kv-"+suffix)
		if err != nil || s == nil {
			t.Fatalf("%s is missing: error %v", suffix, err)
		}
		cert, _, err := tls.ParseKeyPair(s.Data["tls.crt"], s.Data["tls.key"])
		if err != nil || len(s.Data) != 3 {
			t.Fatalf("%s has %d entries, error %v", suffix, len(s.Data), err)
		}
		all[suffix] = issued{cert, s.Data["ca.crt"]}
	}
	return all
}

func (i issued) trusts(other issued) bool {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(i.cas)
	_, err := other.cert.Verify(x509.VerifyOptions{Roots: roots,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err == nil
}

func TestIssueCertificates_KeepsPeersAndClientsApart(t *testing.T) {
	r, _ := newRelease(t, "")
	all := mustIssue(t, r, request)
	for name, user := range map[string]string{"server": "", "client": "", "user-root": "root"} {
		if !all["server"].trusts(all[name]) || all["peer"].trusts(all[name]) ||
			all[name].cert.Subject.CommonName != user {
			t.Errorf("%s is %v, issued by %v", name, all[name].cert.Subject, all[name].cert.Issuer)
		}
	}
	if peer := all["peer"]; !peer.trusts(peer) || peer.cert.VerifyHostname("kv-6.kv.ns.svc") != nil {
		t.Errorf("the peers' certificate is for %q", peer.cert.DNSNames)
	}
}

func TestIssueCertificates_ChangesOnlyWhatIsAsked(t *testing.T) {
	r, api := newRelease(t, "")
	first := mustIssue(t, r, request)
	api.writes = nil
	if mustIssue(t, r, request); len(api.writes) > 0 {
		t.Errorf("an upgrade writes %q", api.writes)
	}
	renewal := request
	renewal.Renew = true
	renewed := mustIssue(t, r, renewal)
	for name, old := range first {
		if old.cert.Equal(renewed[name].cert) || !bytes.Equal(old.cas, renewed[name].cas) {
			t.Errorf("%s: a renewal must replace the certificate, and keep the CA", name)
		}
	}
	more := mustIssue(t, r, Certificates{Hosts: []string{"kv-client", "kv.example.com"},
		Users: []string{"root", "app"}})
	if more["server"].cert.VerifyHostname("kv.example.com") != nil ||
		!first["server"].trusts(more["user-app"]) {
		t.Error("the new host or user has no valid certificate")
	}
}

func TestIssueCertificates_CompletesAnInterruptedRun(t *testing.T) {
	for writes := 1; writes <= 4; writes++ {
		r, api := newRelease(t, "")
		api.failAfter = writes
		if err := r.IssueCertificates(t.Context(), request); err == nil {
			t.Fatalf("the failure after %d writes is not reported", writes)
		}
		all := mustIssue(t, r, request)
		if len(api.writes) != 5 || !all["server"].trusts(all["client"]) {
			t.Errorf("after %d writes: %q", writes, api.writes)
		}
	}
}

func TestIssueCertificates_NeverReplacesALostCA(t *testing.T) {
	r, api := newRelease(t, "")
	mustIssue(t, r, request)
	delete(api.objects, "secrets/kv-ca")
	api.writes = nil
	err := r.IssueCertificates(t.Context(), request)
	if err == nil || !strings.Contains(err.Error(), "restore it") || len(api.writes) > 0 {
		t.Fatalf("error %v, writes %q", err, api.writes)
	}
	delete(api.objects, "secrets/kv-server") // as the error advises
	if all := mustIssue(t, r, request); !all["server"].trusts(all["client"]) {
		t.Error("the clients' Secret has the old CA")
	}
}

func TestIssueCertificates_EachPhaseTrustsThePrevious(t *testing.T) {
	r, _ := newRelease(t, "")
	first := mustIssue(t, r, request)
	previous := first
	c := request
	for _, c.Rotate = range []certs.Phase{certs.Begin, certs.Switch, certs.Switch, certs.Finish, ""} {
		next := mustIssue(t, r, c)
		for name, old := range previous {
			if !old.trusts(next[name]) || !next[name].trusts(old) {
				t.Errorf("%s locks out the previous %s", c.Rotate, name)
			}
		}
		previous = next
	}
	if previous["server"].trusts(first["client"]) || previous["peer"].trusts(first["peer"]) {
		t.Error("an old CA is still trusted")
	}
}
