package tls

import (
	"crypto/x509"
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

// parseRevocations accepts one CRL in DER, as etcd does, or several in PEM. A wrong or half-written
// file is an error, as it would otherwise revoke less than it should.
func parseRevocations(contents [][]byte) (revocations, error) {
	const label = "X509 CRL"
	blocks, err := DecodePEM(contents[0])
	if err != nil {
		return nil, err
	}
	lists := contents
	if len(blocks) > 0 {
		lists = nil
		for _, block := range blocks {
			if block.Type == label {
				lists = append(lists, block.Bytes)
			}
		}
		if len(lists) == 0 {
			return nil, errors.New("no complete CRL found: expected DER, or PEM blocks of the type " +
				label)
		}
	}
	r := revocations{}
	for _, der := range lists {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, err
		}
		for _, c := range list.RevokedCertificateEntries {
			r[c.SerialNumber.String()] = true
		}
	}
	return r, nil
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
