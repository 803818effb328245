package tls

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
)

// ParseKeyPair parses a certificate and its key by the rules of a member's files.
func ParseKeyPair(certPEM, keyPEM []byte) (*x509.Certificate, crypto.Signer, error) {
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, nil, err
	}
	return pair.Leaf, pair.PrivateKey.(crypto.Signer), nil
}
