package main

import (
	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"github.com/detcd/detcd/netio/config"
)

// clientTLS returns the TLS configuration for client traffic.
func (o options) clientTLS() (config.TLS, error) {
	t, err := o.commonTLS("")
	t.AllowedCNs = o.getList("client-cert-allowed-cn")
	t.AllowedHostnames = o.getList("client-cert-allowed-hostname")
	t.CRLFile = o.getString("client-crl-file")
	if err == nil && t.TrustedCAFile != "" {
		err = o.checkAllowedNames("client-cert-allowed-hostname")
	}
	return t, err
}

// peerTLS returns the TLS configuration for peer traffic.
func (o options) peerTLS() (config.TLS, error) {
	t, err := o.commonTLS("peer-")
	t.DialCertFile, t.DialKeyFile = o.getString("peer-client-cert-file"), o.getString("peer-client-key-file")
	t.AllowedCNs = o.getList("peer-cert-allowed-cn")
	t.AllowedHostnames = o.getList("peer-cert-allowed-hostname")
	t.CRLFile = o.getString("peer-crl-file")
	t.AllowNamelessPeers = o.getBool("peer-skip-client-san-verification")
	t.CheckAddress = !t.AllowNamelessPeers
	if err == nil && t.TrustedCAFile != "" {
		err = o.checkAllowedNames("peer-cert-allowed-cn", "peer-cert-allowed-hostname")
	}
	return t, err
}

// commonTLS reads the flags that client and peer TLS share. prefix is "" or "peer-".
func (o options) commonTLS(prefix string) (config.TLS, error) {
	t := config.TLS{
		CertFile:       o.getString(prefix + "cert-file"),
		KeyFile:        o.getString(prefix + "key-file"),
		TrustedCAFile:  o.getString(prefix + "trusted-ca-file"),
		ClientCertAuth: o.getBool(prefix + "client-cert-auth"),
		Auto:           o.getBool(prefix + "auto-tls"),
		AutoYears:      uint(o.getUint("self-signed-cert-validity")),
	}
	minVersion, maxVersion := o.getString("tls-min-version"), o.getString("tls-max-version")
	var err error
	t.MinVersion, err = tlsutil.GetTLSVersion(minVersion)
	if err != nil {
		return t, err
	}
	t.MaxVersion, err = tlsutil.GetTLSVersion(maxVersion)
	if err != nil {
		return t, err
	}
	if suites := o.getList("cipher-suites"); len(suites) > 0 {
		t.CipherSuites, err = tlsutil.GetCipherSuites(suites)
	}
	return t, err
}
