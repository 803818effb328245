package tls

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

// A CA that is skipped would lock out its clients or peers, while the member looks healthy.
func TestTrustedCAs_EachIsUsedOrRefused(t *testing.T) {
	first, second := tlstest.NewAuthority(t, "first"), tlstest.NewAuthority(t, "second")
	own, client := first.Issue("member", nil), second.Issue("client", nil)
	der := second.Cert.Raw
	withTrustData := append(slices.Clone(der), 0x30, 0) // an empty sequence
	for _, c := range []struct {
		name, label string
		content     []byte
		refusal     string
	}{
		{"usual", "CERTIFICATE", der, ""},
		{"old label", "X509 CERTIFICATE", der, ""},
		{"OpenSSL's label", "TRUSTED CERTIFICATE", der, ""},
		{"OpenSSL's trust data", "TRUSTED CERTIFICATE", withTrustData, "openssl x509"},
		{"damaged", "CERTIFICATE", der[:len(der)/2], "malformed certificate"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bundle := slices.Concat(
				pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: first.Cert.Raw}),
				pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("skipped")}),
				pem.EncodeToMemory(&pem.Block{Type: c.label, Bytes: c.content}))
			file := filepath.Join(t.TempDir(), "ca")
			if err := os.WriteFile(file, bundle, 0o600); err != nil {
				t.Fatal(err)
			}
			server, err := Open(config.TLS{CertFile: own.CertFile, KeyFile: own.KeyFile,
				TrustedCAFile: file}, &logbook{})
			if c.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), c.refusal) {
					t.Errorf("got %v, want %q", err, c.refusal)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			served, dialled := meet(t, server, with(showing(client, first)))
			if served != nil || dialled != nil {
				t.Errorf("the server: %v, the client: %v", served, dialled)
			}
		})
	}
}

func TestTrustedCAs_JoinedFromFilesOfWindows(t *testing.T) {
	first, second := tlstest.NewAuthority(t, "first"), tlstest.NewAuthority(t, "second")
	var bundle string
	for _, der := range [][]byte{first.Cert.Raw, second.Cert.Raw} {
		text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		bundle += "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	}
	file := filepath.Join(t.TempDir(), "ca")
	if err := os.WriteFile(file, []byte(bundle), 0o600); err != nil {
		t.Fatal(err)
	}
	own := first.Issue("member", nil)
	server, err := Open(config.TLS{CertFile: own.CertFile, KeyFile: own.KeyFile,
		TrustedCAFile: file}, &logbook{})
	if err != nil {
		t.Fatal(err)
	}
	for _, client := range []*tlstest.Authority{first, second} {
		served, dialled := meet(t, server, with(showing(client.Issue("client", nil), first)))
		if served != nil || dialled != nil {
			t.Errorf("the server: %v, the client: %v", served, dialled)
		}
	}
}

// Without its intermediate, clients could not verify the member.
func TestCertificate_AHalfWrittenChainIsRefused(t *testing.T) {
	ca := tlstest.NewAuthority(t, "ca")
	own := ca.Issue("member", nil)
	leaf, certErr := os.ReadFile(own.CertFile)
	key, keyErr := os.ReadFile(own.KeyFile)
	if certErr != nil || keyErr != nil {
		t.Fatal(certErr, keyErr)
	}
	chain := slices.Concat(leaf,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw}))
	if _, err := parseCertificate([][]byte{slices.Concat(chain, key), key}); err != nil {
		t.Errorf("a whole chain, joined with its key: %v", err)
	}
	if _, err := parseCertificate([][]byte{chain[:len(chain)-100], key}); err == nil {
		t.Error("a chain that is cut off was accepted")
	}
}
