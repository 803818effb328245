package tls

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"sync"
	"weak"

	"github.com/detcd/detcd/node/port"
)

// revocations is the set of revoked serial numbers. As in etcd, the issuer is ignored, so a CRL
// applies even if its issuer's name differs from the certificate's.
type revocations map[string]bool

// parseRevocations accepts CRLs in DER or in PEM. A wrong or half-written file is an error, as it
// would otherwise revoke less than it should.
func parseRevocations(contents [][]byte) (revocations, error) {
	der, err := revocationsInDER(contents[0])
	if err != nil {
		return nil, err
	}
	r := revocations{}
	for count := 1; ; count++ {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, fmt.Errorf("CRL %d: %w: replace or remove it", count, err)
		}
		for _, c := range list.RevokedCertificateEntries {
			r[c.SerialNumber.String()] = true
		}
		// Go's parser ignores what follows the first CRL.
		if der = bytes.TrimLeft(der[len(list.Raw):], " \t\r\n\x00"); len(der) == 0 {
			return r, nil
		}
	}
}

// revocationsInDER returns the CRLs of a file, one after the other.
func revocationsInDER(content []byte) (der []byte, err error) {
	const label = "X509 CRL"
	blocks, err := DecodePEM(content)
	if err != nil || len(blocks) == 0 {
		return content, err
	}
	if bytes.IndexByte(content, asn1.TagOID) >= 0 { // in every DER file, and in no text
		return nil, errors.New("the file mixes DER and PEM: convert each CRL with `openssl crl`")
	}
	for _, block := range blocks {
		if block.Type == label {
			der = append(der, block.Bytes...)
		}
	}
	if der == nil {
		return nil, errors.New("no complete CRL found: expected DER, or PEM blocks of the type " +
			label)
	}
	return der, nil
}

func (r revocations) logFields() []any { return []any{"revoked", len(r)} }

// find returns the serial number of a revoked certificate in chain, or nil.
func (r revocations) find(chain []*x509.Certificate) *big.Int {
	for _, c := range chain {
		if r[c.SerialNumber.String()] {
			return c.SerialNumber
		}
	}
	return nil
}

// connections maps connections to their remote certificates. Its pointers are weak, because a Conn
// has no hook for Close, and callers need the socket below it unwrapped.
type connections struct {
	mu     sync.Mutex
	chains map[weak.Pointer[Conn]][]*x509.Certificate
}

func (c *connections) add(conn *Conn, chain []*x509.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.chains == nil {
		c.chains = map[weak.Pointer[Conn]][]*x509.Certificate{}
	}
	c.chains[weak.Make(conn)] = chain
}

// takeRevoked removes and returns the connections that r revokes, with the serial numbers. It also
// forgets the connections that were garbage collected.
func (c *connections) takeRevoked(r revocations) map[*Conn]*big.Int {
	c.mu.Lock()
	defer c.mu.Unlock()
	revoked := map[*Conn]*big.Int{}
	for pointer, chain := range c.chains {
		conn := pointer.Value()
		if conn == nil {
			delete(c.chains, pointer)
		} else if serial := r.find(chain); serial != nil {
			delete(c.chains, pointer)
			revoked[conn] = serial
		}
	}
	return revoked
}

// CloseRevoked rereads the CRL, and closes the accepted and dialled connections whose remote
// certificate it revokes. With a CRL, the owner of the credentials must call it periodically.
func (cr *Credentials) CloseRevoked() {
	if cr.revoked == nil {
		return
	}
	for conn, serial := range cr.revocable.takeRevoked(cr.revoked.get()) {
		// Closing the TLS layer would send an alert, which the remote side can block.
		if conn.NetConn().Close() == nil {
			cr.log.Log(port.Warn, "closed a connection whose certificate is revoked",
				"remote-addr", conn.RemoteAddr(), "serial", fmt.Sprintf("%x", serial))
		}
	}
}
