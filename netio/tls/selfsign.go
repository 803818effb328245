package tls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.uber.org/zap"

	"github.com/detcd/detcd/node/port"
)

// SelfSign provides a self-signed certificate, if config.TLS.Auto is set and no certificate is
// configured. The certificate is stored in dir, and generated at the first start. hosts are its
// host:port names.
func (cr *Credentials) SelfSign(dir string, hosts []string) error {
	if !cr.config.Auto || cr.selfSigned {
		return nil
	}
	if cr.serverCert != nil {
		cr.log.Log(port.Warn, "ignoring auto TLS because certificates are configured", "cert-file", cr.config.CertFile)
		return nil
	}
	if err := cr.removeUnusable(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")); err != nil {
		return err
	}
	info, err := transport.SelfCert(zap.NewNop(), dir, hosts, cr.config.AutoYears, x509.ExtKeyUsageClientAuth)
	if err != nil {
		return err
	}
	cr.serverCert, err = newReloader(cr.log, parseCertificate, info.CertFile, info.KeyFile)
	if err != nil {
		return err
	}
	if cr.clientCert == nil {
		cr.clientCert = cr.serverCert
	}
	cr.selfSigned = true
	cr.log.Log(port.Info, "serving with a self-signed certificate", append([]any{"cert-file", info.CertFile}, cr.serverCert.get().logFields()...)...)
	return nil
}

// removeUnusable removes a self-signed certificate that has expired, or that a crash has damaged.
func (cr *Credentials) removeUnusable(certFile, keyFile string) error {
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	var pathErr *fs.PathError
	var reason string
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.As(err, &pathErr):
		return err
	case err != nil:
		reason = err.Error()
	case time.Now().After(cert.Leaf.NotAfter):
		reason = "it has expired"
	default:
		return nil
	}
	cr.log.Log(port.Warn, "the self-signed certificate is unusable; generating a new one", "cert-file", certFile, "reason", reason)
	return errors.Join(os.Remove(certFile), os.Remove(keyFile))
}
