package tls

import (
	"crypto/x509"
	"time"
)

// Expires is when the other side begins to refuse what this side shows: when the first of its own
// certificates ends, or the authority that has issued them, where that one is among the trusted.
// False: this side shows none.
func (s *Credentials) Expires() (first time.Time, ok bool) {
	for _, source := range []*reloader[certificate]{s.serverCert, s.clientCert} {
		if source == nil {
			continue
		}
		if expiry := s.expiry(source.get()); !ok || expiry.Before(first) {
			first, ok = expiry, true
		}
	}
	return first, ok
}

// expiry is when a certificate is no longer accepted. Of several ways to an authority the one that
// lasts longest counts.
func (s *Credentials) expiry(cert certificate) time.Time {
	chain, intermediates := []*x509.Certificate{cert.Leaf}, x509.NewCertPool()
	for _, der := range cert.Certificate.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
			intermediates.AddCert(c)
		}
	}
	if s.trusted == nil {
		return earliestExpiry(chain)
	}
	verifiedChains, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: s.trusted.get().servers, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	if err != nil { // it has ended, or others issue the certificates of whom this side trusts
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
