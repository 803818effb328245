package certs

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/detcd/detcd/netio/tls"
)

const (
	day        = 24 * time.Hour
	caValidity = 3650 * day
	// backdating makes a new certificate valid on a machine whose clock is behind, even by a wrong
	// time zone.
	backdating = day
)

// The CAs' file names, without .pem or .key.
const clientCA, peerCA = "ca", "peer-ca"

// authority is a CA that can sign.
type authority struct {
	cert *x509.Certificate
	key  crypto.Signer
	// chain has the intermediate CAs in its file, for clients that trust only the root.
	chain []byte
}

// newCA returns the files of a new CA: base.key and base.pem.
func newCA(base, name string, now time.Time) ([]file, error) {
	key, keyFile, err := newKey(base)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		// The suffix tells the CAs of a rotation apart, for logs and for clients that match by name.
		Subject:               pkix.Name{CommonName: "detcd " + name + " " + rand.Text()[:8]},
		NotBefore:             now.Add(-backdating),
		NotAfter:              now.Add(caValidity),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return []file{keyFile, {path: base + ".pem", content: encodeCert(der)}}, err
}

// loadCA reads base.pem and base.key, and checks that they can sign now.
func loadCA(base string, now time.Time) (*authority, error) {
	const rotate = "replace the CAs: see docs/security.md#rotate-the-ca"
	certPEM, certErr := readText(base + ".pem")
	keyPEM, keyErr := readText(base + ".key")
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, fmt.Errorf("%w. Restore the file, or %s", err, rotate)
	}
	cert, key, err := tls.ParseKeyPair(certPEM, keyPEM)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s.pem and its key: %w. Restore them, or %s", base, err, rotate)
	case now.Before(cert.NotBefore) || !now.Before(cert.NotAfter):
		return nil, fmt.Errorf("%s.pem is valid only from %s to %s. Check this machine's clock, or %s",
			base, cert.NotBefore.Format(time.DateOnly), cert.NotAfter.Format(time.DateOnly), rotate)
	}
	ca := &authority{cert: cert, key: key}
	all, err := readCerts(base + ".pem")
	for _, c := range all {
		if !bytes.Equal(c.RawIssuer, c.RawSubject) {
			ca.chain = append(ca.chain, encodeCert(c.Raw)...)
		}
	}
	return ca, err
}

// issue returns the files of a certificate: base.pem, preceded by base.key if that changes.
//
// A renewal keeps the key, as two files cannot be replaced at once: a member that started between
// them would fail. A certificate of another CA gets a new key, as a leak is a reason to rotate.
func (ca *authority) issue(base string, c x509.Certificate, now, until time.Time) ([]file, error) {
	certPEM, _ := os.ReadFile(base + ".pem") // it is replaced anyway
	keyPEM, err := os.ReadFile(base + ".key")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var files []file
	old, key, err := tls.ParseKeyPair(certPEM, keyPEM)
	if err != nil || old.CheckSignatureFrom(ca.cert) != nil ||
		old.Subject.String() != c.Subject.String() {
		var keyFile file
		key, keyFile, err = newKey(base)
		if err != nil {
			return nil, err
		}
		files = append(files, keyFile)
	}
	c.NotBefore = now.Add(-backdating)
	c.NotAfter = until
	der, err := x509.CreateCertificate(rand.Reader, &c, ca.cert, key.Public(), ca.key)
	chain := append(encodeCert(der), ca.chain...)
	return append(files, file{path: base + ".pem", content: chain}), err
}

func newKey(base string) (crypto.Signer, file, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, file{}, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	content := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return key, file{path: base + ".key", content: content, isKey: true}, err
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// readCerts returns all certificates of a file, which has at least one. An existing CA's file may
// also have its issuers, or other trusted CAs.
func readCerts(path string) (certs []*x509.Certificate, err error) {
	text, err := readText(path)
	if err != nil {
		return nil, err
	}
	blocks, err := tls.DecodePEM(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, block := range blocks {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, cert)
	}
	if certs == nil {
		return nil, fmt.Errorf("%s has no PEM block", path)
	}
	return certs, nil
}

// readCert returns the first certificate of a file.
func readCert(path string) (*x509.Certificate, error) {
	certs, err := readCerts(path)
	if err != nil {
		return nil, err
	}
	return certs[0], nil
}
