package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/shadowsource"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/shadow"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// CheckFollow validates c's shadow settings as Start does. It does not use the network, and its
// errors contain no secrets.
func CheckFollow(c *config.Member) error {
	s, err := openSource(c, zap.NewNop(), nil)
	if s != nil {
		s.Close()
	}
	return err
}

// openSource returns the client of the source cluster, or nil if this cluster is not a shadow.
func openSource(c *config.Member, log *zap.Logger, runInTurn func(func())) (*shadowsource.Source, error) {
	credentials := c.FollowCACert + c.FollowCert + c.FollowKey + c.FollowUser + c.FollowPasswordFile
	switch {
	case strings.Contains(c.FollowUser, ":"):
		return nil, errors.New("--follow-user must not contain a password: use " +
			"--follow-password-file")
	case len(c.Follow) == 0 && credentials != "":
		return nil, errors.New("source certificates and credentials need --follow: without it " +
			"this cluster is not a shadow")
	case len(c.Follow) == 0:
		return nil, nil
	case c.FollowCompare < 0:
		return nil, fmt.Errorf("--follow-compare-interval is %v: use a duration such as 10m",
			c.FollowCompare)
	case (c.FollowCert == "") != (c.FollowKey == ""):
		return nil, errors.New("give both --follow-cert and --follow-key, or neither")
	case (c.FollowUser == "") != (c.FollowPasswordFile == ""):
		return nil, errors.New("give both --follow-user NAME and --follow-password-file FILE, or neither")
	}
	s, err := shadowsource.Open(shadowsource.Config{
		Endpoints: c.Follow, User: c.FollowUser, PasswordFile: c.FollowPasswordFile,
		TLS:     config.TLS{TrustedCAFile: c.FollowCACert, CertFile: c.FollowCert, KeyFile: c.FollowKey},
		Scratch: func() (port.File, error) { return disk.Scratch(c.DataDir) },
		InTurn:  runInTurn, Logger: logging.NewPort(log),
	})
	if err != nil {
		return nil, fmt.Errorf("invalid --follow configuration: %w", err)
	}
	return s, nil
}

// followPorts returns nil without a source.
func (s *instance) followPorts() *shadow.Config {
	if s.source == nil {
		return nil
	}
	if s.config.FollowCert != "" && !requiresCertificates(&s.config) {
		s.log.Warn("the shadow reads its source with a client certificate, but requires none itself. " +
			"Unless the source has authentication enabled, any client can read all keys here: use " +
			"https client URLs with --client-cert-auth and --trusted-ca-file")
	}
	s.sourceLane = s.driver.OptionalLane()
	return &shadow.Config{Source: s.source, Endpoints: s.config.Follow, Lane: s.driver.OptionalLane()}
}

// requiresCertificates reports whether every client URL requires a client certificate.
func requiresCertificates(c *config.Member) bool {
	for _, u := range slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs) {
		if u.Scheme != "https" && u.Scheme != "unixs" {
			return false
		}
	}
	return c.ClientTLS.ClientCertAuth || c.ClientTLS.TrustedCAFile != ""
}

// runInTurn runs the callback for a source response in the event loop.
func (s *instance) runInTurn(callback func()) { s.sourceLane.Run(func() {}, callback) }

// closeSourceOnPromotion closes the source connections once the cluster is promoted. Otherwise it
// would keep redialling ports that may be this cluster's own by now.
func (s *instance) closeSourceOnPromotion() {
	promoted := func(v *statemachine.View) bool { return v.Following().Phase == logentry.Promoted }
	if s.source != nil && s.await(promoted) {
		s.source.Close()
		s.log.Warn("ignoring --follow: this cluster is promoted, and no longer replicates the " +
			"source. Remove the flag. To migrate again, start all members with empty data directories")
	}
}
