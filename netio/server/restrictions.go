package server

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
)

// CheckRestrictions returns an error if c restricts access by certificates in a way that cannot
// take effect. etcd starts with such settings, and serves the clients that they exclude. It reads
// no files; Start and CheckTLS include it.
//
// Plaintext peer URLs are exempt: a running cluster gets its certificates first, and then changes
// one peer URL at a time.
func CheckRestrictions(c *config.Member) error {
	client := restriction(&c.ClientTLS, "--", "--client-")
	peer := restriction(&c.PeerTLS, "--peer-", "--peer-")
	clientURLs := slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs)
	exposed := slices.IndexFunc(clientURLs, isExposed)
	switch {
	case client != "" && !servesClientTLS(c):
		return fmt.Errorf("%s has no effect, as no client URL uses TLS: use https in "+
			"--listen-client-urls, or remove the setting", client)
	case client != "" && exposed >= 0:
		return fmt.Errorf("%s does not apply to %s, which other machines can reach: use https or "+
			"a loopback address there, or remove the setting", client, &clientURLs[exposed])
	case client != "" && c.ClientTLS.TrustedCAFile == "":
		return fmt.Errorf("%s needs --trusted-ca-file: set it to the CA that signs the clients' "+
			"certificates", client)
	case peer != "" && c.PeerTLS.Auto && c.PeerTLS.CertFile == "":
		return fmt.Errorf("%s has no effect with --peer-auto-tls, whose certificates are "+
			"self-signed: set --peer-cert-file and --peer-key-file, or remove the setting", peer)
	case peer != "" && c.PeerTLS.TrustedCAFile == "":
		return fmt.Errorf("%s needs --peer-trusted-ca-file: set it to the CA that signs the "+
			"members' certificates", peer)
	}
	return nil
}

// CheckTLS validates c's TLS settings and files as Start does, without any side effect.
func CheckTLS(c *config.Member) error {
	if err := CheckRestrictions(c); err != nil {
		return err
	}
	log := logging.NewPort(zap.NewNop())
	_, err := tls.OpenPeer(c.PeerTLS, log)
	if servesClientTLS(c) {
		_, clientErr := tls.Open(c.ClientTLS, log)
		err = errors.Join(err, clientErr)
	}
	return err
}

// restriction returns the flag of one of c's rules about remote certificates, or "" if it has none.
// The flags' names begin with one of two prefixes.
func restriction(c *config.TLS, short, long string) string {
	switch {
	case c.ClientCertAuth:
		return short + "client-cert-auth"
	case len(c.AllowedCNs) > 0:
		return long + "cert-allowed-cn"
	case len(c.AllowedHostnames) > 0:
		return long + "cert-allowed-hostname"
	case c.CRLFile != "":
		return long + "crl-file"
	case c.TrustedCAFile != "":
		return short + "trusted-ca-file"
	}
	return ""
}

// servesClientTLS reports whether a listener uses c.ClientTLS.
func servesClientTLS(c *config.Member) bool {
	urls := slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs)
	return slices.ContainsFunc(urls, listen.RequiresTLS)
}

// isExposed reports whether other machines can reach a listen URL without TLS.
func isExposed(u url.URL) bool {
	isLocal := u.Scheme == "unix" || u.Hostname() == "localhost" ||
		net.ParseIP(u.Hostname()).IsLoopback()
	return !isLocal && !listen.RequiresTLS(u)
}
