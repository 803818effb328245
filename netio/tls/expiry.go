package tls

import (
	"crypto/x509"
	"time"
)

// Expires returns the earliest expiry of the local certificates, and of their issuing CA if that is
// trusted here. ok is false without a local certificate.
func (cr *Credentials) Expires() (first time.Time, ok bool) {
	for _, source := range []*reloader[certificate]{cr.serverCert, cr.clientCert} {
		if source == nil {
			continue
		}
		if expiry := cr.expiry(source.get()); !ok || expiry.Before(first) {
			first, ok = expiry, true
		}
	}
	return first, ok
}

// expiry returns when a certificate stops being accepted. Of several chains to a CA, the one that
// lasts longest counts.
func (cr *Credentials) expiry(cert certificate) time.Time {
	chain, intermediates := []*x509.Certificate{cert.Leaf}, x509.NewCertPool()
	for _, der := range cert.Certificate.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
			intermediates.AddCert(c)
		}
	}
	if cr.trusted == nil {
		return earliestExpiry(chain)
	}
	verifiedChains, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: cr.trusted.get().CertPool, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	if err != nil { // expired, or issued by a CA that is not trusted here
		return earliestExpiry(chain)
	}
	var last time.Time
	for _, verified := range verifiedChains {
		if expiry := earliestExpiry(verified); expiry.After(last) {
			last = expiry
		}
	}
	return last
}

func earliestExpiry(chain []*x509.Certificate) time.Time {
	first := chain[0].NotAfter
	for _, c := range chain {
		if c.NotAfter.Before(first) {
			first = c.NotAfter
		}
	}
	return first
}

// ReloadFails reports whether a file is unusable, so that its previous contents are in effect. A
// restart would fail.
func (cr *Credentials) ReloadFails() bool {
	return cr.serverCert.fails() || cr.clientCert.fails() || cr.trusted.fails() || cr.revoked.fails()
}
