package tls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/detcd/detcd/node/port"
)

// reloader holds the last valid parsed contents of a set of files.
type reloader[T interface{ logFields() []any }] struct {
	files []string
	parse func(contents [][]byte) (T, error)
	log   port.Logger

	// mu is held while reading the files, so an older read cannot replace a newer one.
	mu          sync.Mutex
	contents    [][]byte // last parsed, successfully or not
	value       T
	generation  uint64 // counts the changes of value
	lastWarning string // the error logged at the last load
}

// newReloader loads the files. Unlike a later reload, it returns any error.
func newReloader[T interface{ logFields() []any }](log port.Logger, parse func(contents [][]byte) (T, error), files ...string) (*reloader[T], error) {
	k := &reloader[T]{files: files, parse: parse, log: log}
	var err error
	k.contents, err = k.read()
	if err != nil {
		return nil, err
	}
	k.value, err = parse(k.contents)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(files, ", "), err)
	}
	return k, nil
}

// get returns the files' current contents, or the last valid ones.
func (k *reloader[T]) get() T {
	value, _ := k.load()
	return value
}

// load is like get, and also returns the generation. It reads the files each time, which is cheap
// next to a handshake, but parses them only after a change. Modification times would not do: a file
// may change twice within their resolution.
func (k *reloader[T]) load() (T, uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	contents, err := k.read()
	if err == nil {
		if equalContents(contents, k.contents) {
			k.lastWarning = ""
			return k.value, k.generation
		}
		k.contents = contents
		var value T
		if value, err = k.parse(contents); err == nil {
			k.value = value
			k.lastWarning = ""
			k.generation++
			k.log.Log(port.Info, "reloaded TLS files", append([]any{"files", k.files}, value.logFields()...)...)
			return value, k.generation
		}
	}
	if text := err.Error(); text != k.lastWarning {
		k.lastWarning = text
		k.log.Log(port.Warn, "failed to reload TLS files; keeping the previous ones", "files", k.files, "error", err)
	}
	return k.value, k.generation
}

func (k *reloader[T]) read() ([][]byte, error) {
	contents := make([][]byte, len(k.files))
	for i, f := range k.files {
		var err error
		contents[i], err = os.ReadFile(f)
		if err != nil {
			return nil, err
		}
	}
	return contents, nil
}

func equalContents(a, b [][]byte) bool {
	for i := range a {
		if !bytes.Equal(a[i], b[i]) {
			return false
		}
	}
	return true
}

// certificate is a certificate with its private key.
type certificate struct{ *tls.Certificate }

func parseCertificate(contents [][]byte) (certificate, error) {
	c, err := tls.X509KeyPair(contents[0], contents[1])
	return certificate{&c}, err
}

func (c certificate) logFields() []any {
	return []any{"subject", c.Leaf.Subject, "issuer", c.Leaf.Issuer, "valid-until", c.Leaf.NotAfter.UTC().Format(time.RFC3339)}
}

// caPools holds the CAs for client certificates and for server certificates. They are nearly always
// the same.
type caPools struct {
	clients, servers *x509.CertPool
	count            int
}

func parseCAPools(contents [][]byte) (caPools, error) {
	a := caPools{clients: x509.NewCertPool(), servers: x509.NewCertPool()}
	err := eachBlock(contents[0], func(der []byte, kind string) error {
		var trust trustData
		switch kind {
		case "CERTIFICATE", "X509 CERTIFICATE":
		case "TRUSTED CERTIFICATE":
			var err error
			if der, trust, err = cutTrustData(der); err != nil {
				return err
			}
		default:
			return nil
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		clients, servers := trust.allows(clientAuth), trust.allows(serverAuth)
		if clients {
			a.clients.AddCert(c)
		}
		if servers {
			a.servers.AddCert(c)
		}
		if clients || servers {
			a.count++
		}
		return nil
	})
	if err == nil && a.count == 0 {
		err = errors.New("no CA certificate found")
	}
	return a, err
}

func (a caPools) logFields() []any { return []any{"authorities", a.count} }

// revocations is the set of revoked serial numbers. As in etcd, the issuer is ignored, so a CRL
// applies even if its issuer's name differs from the certificate's.
type revocations map[string]bool

// parseRevocations accepts one CRL in DER, as etcd does, or several in PEM.
func parseRevocations(contents [][]byte) (revocations, error) {
	r := revocations{}
	add := func(der []byte) error {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return err
		}
		for _, c := range list.RevokedCertificateEntries {
			r[c.SerialNumber.String()] = true
		}
		return nil
	}
	if block, _ := pem.Decode(contents[0]); block == nil {
		return r, add(contents[0])
	}
	return r, eachBlock(contents[0], func(der []byte, kind string) error {
		if kind != "X509 CRL" {
			return nil
		}
		return add(der)
	})
}

func (r revocations) logFields() []any { return []any{"revoked", len(r)} }

// eachBlock calls fn for each PEM block.
func eachBlock(text []byte, fn func(der []byte, kind string) error) error {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			return nil
		}
		if err := fn(block.Bytes, block.Type); err != nil {
			return err
		}
	}
}
