package tls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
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
	invalid     bool   // contents did not parse
}

// newReloader loads the files. Unlike a later reload, it returns any error.
func newReloader[T interface{ logFields() []any }](log port.Logger, parse func(contents [][]byte) (T, error), files ...string) (*reloader[T], error) {
	r := &reloader[T]{files: files, parse: parse, log: log}
	var err error
	r.contents, err = r.read()
	if err != nil {
		return nil, err
	}
	r.value, err = parse(r.contents)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(files, ", "), err)
	}
	return r, nil
}

// get returns the files' current contents, or the last valid ones.
func (r *reloader[T]) get() T {
	value, _ := r.load()
	return value
}

// load is like get, and also returns the generation. It reads the files each time, which is cheap
// next to a handshake, but parses them only after a change. Modification times would not do: a file
// may change twice within their resolution.
func (r *reloader[T]) load() (T, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	contents, err := r.read()
	if err == nil {
		if equalContents(contents, r.contents) {
			r.lastWarning = ""
			return r.value, r.generation
		}
		r.contents = contents
		var value T
		value, err = r.parse(contents)
		r.invalid = err != nil
		if err == nil {
			r.value = value
			r.lastWarning = ""
			r.generation++
			r.log.Log(port.Info, "reloaded TLS files", append([]any{"files", r.files}, value.logFields()...)...)
			return value, r.generation
		}
	}
	if text := err.Error(); text != r.lastWarning {
		r.lastWarning = text
		r.log.Log(port.Warn, "failed to reload TLS files; keeping the previous ones", "files", r.files, "error", err)
	}
	return r.value, r.generation
}

// fails reports whether the files are unusable now. A nil reloader has no files.
func (r *reloader[T]) fails() bool {
	if r == nil {
		return false
	}
	r.load()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.invalid || r.lastWarning != ""
}

func (r *reloader[T]) read() ([][]byte, error) {
	contents := make([][]byte, len(r.files))
	for i, f := range r.files {
		content, err := os.ReadFile(f)
		if err != nil {
			return nil, err
		}
		contents[i] = withoutByteOrderMarks(content)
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
	// X509KeyPair would accept a chain whose last certificate is half written.
	if _, err := DecodePEM(contents[0]); err != nil {
		return certificate{}, err
	}
	c, err := tls.X509KeyPair(contents[0], contents[1])
	return certificate{&c}, err
}

// parseNamedCertificate rejects a certificate that peers would reject. That fails a start, before a
// rolling upgrade can split the cluster. After a rotation, the previous certificate stays in use.
func parseNamedCertificate(contents [][]byte) (certificate, error) {
	c, err := parseCertificate(contents)
	if err == nil && isNameless(c.Leaf) {
		err = errors.New("this member's peer certificate has no IP address or DNS name, so peers " +
			"cannot tell it from an application's. Issue one with its address, or set " +
			"--peer-cert-allowed-cn to the members' common names on all members")
	}
	return c, err
}

func (c certificate) logFields() []any {
	return []any{"subject", c.Leaf.Subject, "issuer", c.Leaf.Issuer, "valid-until", c.Leaf.NotAfter.UTC().Format(time.RFC3339)}
}

// caPool holds the trusted CAs.
type caPool struct{ *x509.CertPool }

// parseCAPool uses every certificate, or fails. AppendCertsFromPEM would silently skip a damaged
// one, and the labels X509 CERTIFICATE and TRUSTED CERTIFICATE, which etcd accepts.
func parseCAPool(contents [][]byte) (caPool, error) {
	pool := caPool{x509.NewCertPool()}
	blocks, err := DecodePEM(contents[0])
	if err != nil {
		return pool, err
	}
	count := 0
	for _, block := range blocks {
		if !strings.HasSuffix(block.Type, "CERTIFICATE") {
			continue
		}
		count++
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			advice := "replace or remove it"
			if block.Type == "TRUSTED CERTIFICATE" {
				advice = "remove its trust data with `openssl x509 -in OLD -out NEW`"
			}
			return pool, fmt.Errorf("certificate %d: %w: %s", count, err, advice)
		}
		pool.AddCert(c)
	}
	if count == 0 {
		return pool, errors.New("no CA certificate found: expected PEM blocks of the type CERTIFICATE")
	}
	return pool, nil
}

func (caPool) logFields() []any { return nil }
