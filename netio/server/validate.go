package server

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/netio/apiserver/requestlog"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/discovery"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/server/secrets"
	"github.com/detcd/detcd/netio/tls"
)

const (
	// maxElectionTimeout is etcd's limit.
	maxElectionTimeout = 50 * time.Second
	// maxNameBytes limits a member's name, which all members store in each snapshot.
	maxNameBytes = 4096
)

// ErrBootstrapConflict means that the settings have several ways to find the initial members.
var ErrBootstrapConflict = errors.New("multiple discovery or bootstrap flags are set. Choose one " +
	`of "initial-cluster", "discovery-endpoints" or "discovery-srv"`)

// Validate checks the range of each setting, for the flags and for package embed alike. Its errors
// name flags, in etcd's words where etcd has the check. Start includes it.
func Validate(c *config.Member) error {
	_, tokenErr := secrets.NewTokens(c.AuthToken, 0, 0, secrets.NewSigningKey(), nil)
	return cmp.Or(validateURLs(c), validateDiscovery(&c.Discovery), validateTimeouts(c),
		validateValues(c), requestlog.Check(c), tokenErr,
		tls.CheckVersions(&c.ClientTLS), tls.CheckVersions(&c.PeerTLS))
}

func validateURLs(c *config.Member) error {
	for _, u := range slices.Concat(c.ListenPeerURLs, c.ListenClientURLs, c.ListenClientHTTPURLs,
		c.ListenMetricsURLs) {
		// A host name may resolve to several addresses, or to no local one.
		if !isUnix(u) && u.Hostname() != "localhost" && net.ParseIP(u.Hostname()) == nil {
			return fmt.Errorf("expected IP in URL for binding (%s)", u.String())
		}
	}
	return cmp.Or(
		requireHosts("--initial-advertise-peer-urls", c.AdvertisePeerURLs, `"host:port"`),
		requireHosts("--advertise-client-urls", c.AdvertiseClientURLs,
			`in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket"`))
}

func requireHosts(flag string, urls []url.URL, form string) error {
	for _, u := range urls {
		if u.Hostname() == "" && !isUnix(u) {
			return fmt.Errorf("%s %q must be %s (unexpected empty host (%s))",
				flag, strings.Join(listen.FormatURLs(urls), ","), form, u.String())
		}
	}
	return nil
}

func isUnix(u url.URL) bool { return u.Scheme == "unix" || u.Scheme == "unixs" }

// validateDiscovery ignores InitialCluster, which has a default that discovery replaces.
func validateDiscovery(c *config.Discovery) error {
	switch {
	case c.Domain != "" && discovery.UsesRegistry(c):
		return ErrBootstrapConflict
	case (c.Registry.Token != "") != discovery.UsesRegistry(c):
		return errors.New("both --discovery-token and --discovery-endpoints must be set")
	}
	return nil
}

// validateTimeouts also catches a program that gives etcd's milliseconds where a Duration is due.
func validateTimeouts(c *config.Member) error {
	heartbeat, election := c.HeartbeatInterval, c.ElectionTimeout
	switch {
	case heartbeat <= 0:
		return fmt.Errorf("--heartbeat-interval must be >0 (set to %dms)", heartbeat.Milliseconds())
	case heartbeat < time.Millisecond:
		return fmt.Errorf("--heartbeat-interval must be at least 1ms (set to %v)", heartbeat)
	case election <= 0:
		return fmt.Errorf("--election-timeout must be >0 (set to %dms)", election.Milliseconds())
	case election > maxElectionTimeout:
		return fmt.Errorf("--election-timeout[%dms] is too long, and should be set less than %dms",
			election.Milliseconds(), maxElectionTimeout.Milliseconds())
	case heartbeat > election/5:
		return fmt.Errorf("--election-timeout[%dms] should be at least as 5 times as "+
			"--heartbeat-interval[%dms]", election.Milliseconds(), heartbeat.Milliseconds())
	}
	return nil
}

func validateValues(c *config.Member) error {
	switch rate := c.Tracing.PerMillion; {
	case len(c.Name) > maxNameBytes:
		return fmt.Errorf("--name is %d bytes long; the maximum is %d", len(c.Name), maxNameBytes)
	case c.DataDir == "":
		return errors.New("--data-dir is empty: name the directory for the data")
	case rate < 0 || rate > 1e6:
		return fmt.Errorf("--distributed-tracing-sampling-rate=%d must be between 0 and 1000000",
			rate)
	case c.MaxLearners < 0:
		return fmt.Errorf("--max-learners must not be negative (set to %d)", c.MaxLearners)
	case c.CompactHashCheckTime < 0:
		return fmt.Errorf("--compact-hash-check-time must be >0 (set to %v)",
			c.CompactHashCheckTime)
	case c.RetainLog.For < 0 || c.RetainLog.Bytes < 0:
		return errors.New("--retain-log must not be negative")
	case c.UI && !c.Gateway:
		return errors.New("--ui needs --enable-grpc-gateway: enable that, or remove --ui")
	}
	return nil
}
