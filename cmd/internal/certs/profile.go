package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/internal/shellword"
)

// leaf is a certificate of a holder. name and ca are file names without .pem or .key.
type leaf struct {
	name, ca string
	template x509.Certificate
}

// leaves returns the certificates that h needs.
func (h *holder) leaves() []leaf {
	c := x509.Certificate{
		Subject:     pkix.Name{Organization: []string{"detcd"}, OrganizationalUnit: []string{h.name}},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},

		BasicConstraintsValid: true,
	}
	if h.group == clients {
		c.Subject.CommonName = h.name
	}
	if h.group != members {
		return []leaf{{"client", clientCA, c}}
	}
	// A peer both listens and dials. So does the client port of etcd, after a rollback: its JSON
	// gateway connects to it over loopback, with the port's own certificate. That certificate has no
	// common name, which would be a user.
	c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	for _, host := range h.hosts("localhost", "127.0.0.1", "::1") {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	peer := c
	peer.Subject.CommonName = "member" // one name for --peer-cert-allowed-cn, whatever is added later
	return []leaf{{"member", clientCA, c}, {"peer", peerCA, peer}}
}

// memberSettings starts with a newline, as it is appended to a file that may lack a final one.
const memberSettings = `
ETCD_CERT_FILE=/etc/detcd/member.pem
ETCD_KEY_FILE=/etc/detcd/member.key
ETCD_TRUSTED_CA_FILE=/etc/detcd/ca.pem
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_CERT_FILE=/etc/detcd/peer.pem
ETCD_PEER_KEY_FILE=/etc/detcd/peer.key
ETCD_PEER_TRUSTED_CA_FILE=/etc/detcd/peer-ca.pem
ETCD_PEER_CLIENT_CERT_AUTH=true
`

// settings returns the text files of h, by name. own is its directory.
func (h *holder) settings(own string, all []*holder) map[string][]byte {
	if h.group != members {
		return map[string][]byte{"client.env": clientSettings(all, filepath.Join(own, "ca.pem"),
			filepath.Join(own, "client"))}
	}
	var addresses []byte
	for _, a := range h.addresses {
		addresses = fmt.Appendln(addresses, a)
	}
	return map[string][]byte{
		addressesFile: addresses,
		"member.env":  []byte(memberSettings),
		"client.env":  clientSettings(all, "/etc/detcd/ca.pem", "/etc/detcd/member"),
	}
}

// clientSettings returns etcdctl's variables, in a form that both a shell and systemd read.
func clientSettings(all []*holder, ca, pair string) []byte {
	var endpoints []string
	for _, h := range all {
		if h.group == members {
			endpoints = append(endpoints, "https://"+h.addresses[0].String())
		}
	}
	return fmt.Appendf(nil,
		"ETCDCTL_ENDPOINTS=%s\nETCDCTL_CACERT=%s\nETCDCTL_CERT=%s\nETCDCTL_KEY=%s\n",
		shellword.Quote(strings.Join(endpoints, ",")), shellword.Quote(ca),
		shellword.Quote(pair+".pem"), shellword.Quote(pair+".key"))
}
