package bucket

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"time"
)

// dial opens the connections to S3, STS and SSO. Tests replace it, to reach only their mocks.
var dial = (&net.Dialer{Timeout: defaultTimeout}).DialContext

// interfaceAddrs is replaced in tests.
var interfaceAddrs = net.InterfaceAddrs

// hasIPv6 reports whether the host may need Amazon's dual-stack endpoints. Other hosts default to
// the IPv4 endpoints, which also work behind VPC interface endpoints.
func hasIPv6() bool {
	addrs, err := interfaceAddrs()
	return err != nil || slices.ContainsFunc(addrs, func(addr net.Addr) bool {
		n, ok := addr.(*net.IPNet)
		return ok && n.IP.To4() == nil && n.IP.IsGlobalUnicast()
	})
}

// newTransport uses HTTP/1 only, where a request's timeout also closes its connection.
func newTransport(roots *x509.CertPool) *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         dial,
		TLSHandshakeTimeout: defaultTimeout,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		IdleConnTimeout:     time.Minute,
		MaxIdleConnsPerHost: 64, // a restore prefetches
		DisableCompression:  true,
	}
}

// proxyFor bypasses the proxy for metadata services: it would return its own machine's role.
func proxyFor(r *http.Request) (*url.URL, error) {
	ip, _ := netip.ParseAddr(r.URL.Hostname())
	if ip.IsLinkLocalUnicast() || netip.MustParsePrefix("fd00:ec2::/32").Contains(ip) {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// checkCABundle reports a wrong AWS_CA_BUNDLE at startup. The SDK reads it at the first request.
func checkCABundle() error {
	file := os.Getenv("AWS_CA_BUNDLE")
	if file == "" {
		return nil
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	if !x509.NewCertPool().AppendCertsFromPEM(pem) {
		return fmt.Errorf("AWS_CA_BUNDLE: %s contains no PEM certificate", file)
	}
	return nil
}
