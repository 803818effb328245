package server

import (
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
)

// openTLS checks the TLS settings, and loads the client credentials if a listener needs them.
func (s *instance) openTLS() (err error) {
	c := &s.config
	if err := CheckRestrictions(c); err != nil {
		return err
	}
	s.warnUnusedTLS("client-url", &c.ClientTLS, slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs))
	s.warnUnusedTLS("peer-url", &c.PeerTLS, c.ListenPeerURLs)
	if servesClientTLS(c) {
		s.clientTLS, err = tls.Open(c.ClientTLS, logging.NewPort(s.log))
	}
	return err
}

// warnUnusedTLS warns, as etcd does, that plaintext URLs ignore the TLS settings. The operator may
// believe that they are secured.
func (s *instance) warnUnusedTLS(key string, c *config.TLS, urls []url.URL) {
	for _, u := range urls {
		if listen.RequiresTLS(u) {
			continue
		}
		if c.CertFile != "" || c.KeyFile != "" {
			s.log.Warn("scheme is http or unix while key and cert files are present; ignoring key and cert files", zap.String(key, u.String()))
		}
		if c.ClientCertAuth {
			s.log.Warn("scheme is http or unix while client cert auth is enabled; ignoring client cert auth for this URL", zap.String(key, u.String()))
		}
	}
}

// selfSign generates the certificates for auto TLS. They cover the listen and advertised addresses.
func (s *instance) selfSign() error {
	c := &s.config
	if s.clientTLS != nil {
		if err := s.clientTLS.SelfSign(filepath.Join(c.DataDir, "fixtures", "client"), hosts(c.ListenClientURLs, c.ListenClientHTTPURLs, c.AdvertiseClientURLs)); err != nil {
			return err
		}
	}
	return s.sockets.tls.SelfSign(filepath.Join(c.DataDir, "fixtures", "peer"), hosts(c.ListenPeerURLs, c.AdvertisePeerURLs))
}

// hosts returns the distinct host:port values of the URLs. Unix socket paths have none.
func hosts(urls ...[]url.URL) (hostPorts []string) {
	for _, u := range slices.Concat(urls...) {
		if u.Host != "" {
			hostPorts = append(hostPorts, u.Host)
		}
	}
	slices.Sort(hostPorts)
	return slices.Compact(hostPorts)
}

// revocationInterval bounds how long a connection outlives the revocation of its certificate.
const revocationInterval = time.Second

// closeRevoked applies the current CRLs to the open client and peer connections.
func (s *instance) closeRevoked() {
	for _, credentials := range s.credentialsByPort() {
		credentials.CloseRevoked()
	}
}

// certificateExpiries returns when this member's certificates expire, by port name.
func (s *instance) certificateExpiries() map[string]time.Time {
	expiries := map[string]time.Time{}
	for portName, credentials := range s.credentialsByPort() {
		if expiry, ok := credentials.Expires(); ok {
			expiries[portName] = expiry
		}
	}
	return expiries
}

// failingReloads reports by port name whether the TLS files fail to reload.
func (s *instance) failingReloads() map[string]bool {
	failing := map[string]bool{}
	for portName, credentials := range s.credentialsByPort() {
		failing[portName] = credentials.ReloadFails()
	}
	return failing
}

// credentialsByPort omits the ports without credentials.
func (s *instance) credentialsByPort() map[string]*tls.Credentials {
	all := map[string]*tls.Credentials{"peer": s.sockets.tls, "client": s.clientTLS}
	maps.DeleteFunc(all, func(_ string, c *tls.Credentials) bool { return c == nil })
	return all
}
