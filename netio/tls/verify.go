package tls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// lookupTimeout bounds the DNS lookups that verify an address.
const lookupTimeout = 2 * time.Second

// verificationError returns the error for a valid certificate that a local rule rejects.
func verificationError(state tls.ConnectionState, format string, args ...any) error {
	return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: fmt.Errorf(format, args...)}
}

// verify adds to the CA's checks: the remote certificate must not be revoked, and its name must be
// allowed. It also runs when a session is resumed.
func (cr *Credentials) verify(conn *Conn, state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return nil
	}
	if cr.revoked != nil {
		if serial := cr.revoked.get().find(state.PeerCertificates); serial != nil {
			return verificationError(state, "certificate serial %x revoked", serial)
		}
		cr.revocable.add(conn, state.PeerCertificates)
	}
	leaf := state.PeerCertificates[0]
	if names := cr.config.AllowedCNs; len(names) > 0 && !slices.Contains(names, leaf.Subject.CommonName) {
		return verificationError(state, "client certificate authentication failed: its common name is not "+
			"in %q", names)
	}
	if names := cr.config.AllowedHostnames; len(names) > 0 && !slices.ContainsFunc(names, func(h string) bool { return leaf.VerifyHostname(h) == nil }) {
		return verificationError(state, "client certificate authentication failed: it is not valid for any "+
			"of the hosts %q", names)
	}
	return nil
}

func isNameless(c *x509.Certificate) bool { return len(c.IPAddresses)+len(c.DNSNames) == 0 }

// verifyNamed implements the rule of OpenPeer. The client has presented a certificate.
func verifyNamed(state tls.ConnectionState) error {
	if isNameless(state.PeerCertificates[0]) {
		return verificationError(state, "the certificate has no IP address or DNS name. If it is a "+
			"member's, issue one with its address, or set --peer-cert-allowed-cn")
	}
	return nil
}

// verifyAddress checks a client certificate against the client's source address, by etcd's rules.
// The address must match one of its IPs or DNS names, so a stolen certificate is useless elsewhere.
// For a certificate that has none, see OpenPeer.
func verifyAddress(ctx context.Context, state tls.ConnectionState, from net.Addr) error {
	tcp, ok := from.(*net.TCPAddr)
	if !ok || len(state.PeerCertificates) == 0 {
		return nil
	}
	leaf := state.PeerCertificates[0]
	if isNameless(leaf) || slices.ContainsFunc(leaf.IPAddresses, tcp.IP.Equal) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	matches, err := addressMatchesHosts(ctx, net.DefaultResolver, tcp.IP, leaf.DNSNames)
	if matches {
		return nil
	}
	detail := ""
	if err != nil {
		detail = " (" + err.Error() + ")"
	}
	return verificationError(state, "tls: %q does not match any of the certificate's addresses %v or DNSNames %q%s", tcp.IP, leaf.IPAddresses, leaf.DNSNames, detail)
}

// resolver is the part of net.Resolver that is used here.
type resolver interface {
	LookupAddr(ctx context.Context, address string) (names []string, err error)
	LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error)
}

// addressMatchesHosts reports whether address belongs to one of hosts. A wildcard host can match
// only by reverse lookup. The lookups run concurrently, so one that hangs does not use up the
// others' time.
func addressMatchesHosts(ctx context.Context, r resolver, address net.IP, hosts []string) (bool, error) {
	if len(hosts) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var lookups sync.WaitGroup
	var found atomic.Bool
	errs := make([]error, 1+len(hosts)) // fixed order, so a repeated error is logged once
	match := func() {
		found.Store(true)
		cancel()
	}
	lookups.Go(func() {
		var names []string
		names, errs[0] = r.LookupAddr(ctx, address.String())
		for _, name := range names {
			if slices.ContainsFunc(hosts, func(h string) bool { return matchHostname(h, strings.TrimSuffix(name, ".")) }) {
				match()
			}
		}
	})
	for i, host := range hosts {
		if strings.HasPrefix(host, "*.") {
			continue
		}
		lookups.Go(func() {
			var addresses []net.IPAddr
			addresses, errs[1+i] = r.LookupIPAddr(ctx, host)
			if slices.ContainsFunc(addresses, func(a net.IPAddr) bool { return a.IP.Equal(address) }) {
				match()
			}
		})
	}
	lookups.Wait()
	if found.Load() {
		return true, nil
	}
	return false, errors.Join(errs...)
}

// matchHostname reports whether host, which may begin with a wildcard, matches name.
func matchHostname(host, name string) bool {
	if suffix, isWildcard := strings.CutPrefix(host, "*"); isWildcard {
		return strings.HasSuffix(name, suffix)
	}
	return host == name
}

// stableError removes the current time from the error for an expired certificate, so that repeated
// errors are equal and logged once.
func stableError(err error) error {
	var verifyErr *tls.CertificateVerificationError
	var invalid x509.CertificateInvalidError
	if !errors.As(err, &verifyErr) || !errors.As(verifyErr.Err, &invalid) || invalid.Reason != x509.Expired || invalid.Cert == nil {
		return err
	}
	invalid.Detail = fmt.Sprintf("%v is valid from %s until %s", invalid.Cert.Subject, invalid.Cert.NotBefore.UTC().Format(time.RFC3339),
		invalid.Cert.NotAfter.UTC().Format(time.RFC3339))
	return &tls.CertificateVerificationError{UnverifiedCertificates: verifyErr.UnverifiedCertificates, Err: invalid}
}
