// Package tlstest creates certificate files for tests.
package tlstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority is a test CA. File holds its certificate.
type Authority struct {
	File string
	Cert *x509.Certificate

	t   testing.TB
	dir string
	key *ecdsa.PrivateKey
}

// NewAuthority creates a CA with that common name.
func NewAuthority(t testing.TB, name string) *Authority {
	t.Helper()
	a := &Authority{t: t, dir: t.TempDir()}
	pair := a.sign(name, &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign})
	a.File = pair.CertFile
	a.Cert = pair.Cert
	return a
}

// Pool returns a pool that contains the CA.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.Cert)
	return pool
}

// Pair is a certificate and its key.
type Pair struct {
	CertFile, KeyFile string
	Cert              *x509.Certificate

	t   testing.TB
	key *ecdsa.PrivateKey
}

// TLS returns the pair as a tls.Certificate.
func (p Pair) TLS() tls.Certificate {
	return tls.Certificate{Certificate: [][]byte{p.Cert.Raw}, PrivateKey: p.key, Leaf: p.Cert}
}

// Issue creates a client and server certificate for the loopback address, with that common name.
// modify, if not nil, edits it before signing.
func (a *Authority) Issue(name string, modify func(*x509.Certificate)) Pair {
	a.t.Helper()
	c := loopback()
	if modify != nil {
		modify(c)
	}
	return a.sign(name, c)
}

func loopback() *x509.Certificate {
	return &x509.Certificate{
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}

// SelfSigned creates a loopback certificate under dir that is also its own CA. It is for test
// programs, which have no testing.TB and may run for days.
func SelfSigned(dir string) (Pair, error) {
	c := loopback()
	c.IsCA = true
	c.BasicConstraintsValid = true
	c.KeyUsage |= x509.KeyUsageCertSign
	c.NotAfter = time.Now().AddDate(1, 0, 0)
	return (&Authority{dir: dir}).create("self-signed", c)
}

// Expired is an argument for Issue that makes the certificate expired.
func Expired(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }

func (a *Authority) sign(name string, c *x509.Certificate) Pair {
	a.t.Helper()
	p, err := a.create(name, c)
	check(a.t, err)
	return p
}

func (a *Authority) create(name string, c *x509.Certificate) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	c.SerialNumber, c.Subject, c.NotBefore = big.NewInt(time.Now().UnixNano()), pkix.Name{CommonName: name}, time.Now().Add(-time.Hour)
	if c.NotAfter.IsZero() {
		c.NotAfter = time.Now().Add(24 * time.Hour)
	}
	parent, signer := a.Cert, a.key
	if parent == nil {
		parent = c
		signer = key
		a.key = key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		return Pair{}, err
	}
	p := Pair{t: a.t, key: key}
	p.Cert, err = x509.ParseCertificate(der)
	if err != nil {
		return Pair{}, err
	}
	dir, err := os.MkdirTemp(a.dir, "")
	if err != nil {
		return Pair{}, err
	}
	p.CertFile, p.KeyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	private, err := x509.MarshalECPrivateKey(key)
	return p, errors.Join(err, writePEM(p.CertFile, "CERTIFICATE", der),
		writePEM(p.KeyFile, "EC PRIVATE KEY", private))
}

// Revoke writes a DER-encoded CRL that revokes the pairs.
func (a *Authority) Revoke(file string, pairs ...Pair) {
	a.t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(time.Now().UnixNano()), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	for _, p := range pairs {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: p.Cert.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.Cert, a.key)
	check(a.t, err)
	check(a.t, os.WriteFile(file, der, 0o600))
}

// Write writes a file of PEM blocks of one kind.
func Write(t testing.TB, file, kind string, blocks ...[]byte) {
	t.Helper()
	check(t, writePEM(file, kind, blocks...))
}

func writePEM(file, kind string, blocks ...[]byte) error {
	var text []byte
	for _, der := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
	}
	return os.WriteFile(file, text, 0o600)
}

// Copy overwrites the file to with the contents of from.
func Copy(t testing.TB, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	check(t, err)
	check(t, os.WriteFile(to, data, 0o600))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
