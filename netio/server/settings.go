package server

import (
	"net/url"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
)

// Options are what the program that runs a member tells it about itself. They are no settings.
type Options struct {
	// ExpectsAuth means that the caller enables authentication once the member is ready. Until
	// then the member does not report its status to anonymous clients.
	ExpectsAuth bool
	// HoldUntilAuth delays the first readiness until authentication is enabled. Meanwhile only the
	// in-process (bufconn) ClientListeners are served, through which the caller enables it.
	HoldUntilAuth bool
	// RepairCommand is the command to advise when only RepairFromPeers helps: this member's command
	// line with that flag. It is empty if unknown.
	RepairCommand string
	// ReportedFlags are the command line's flags for `detcdctl report`, as --name=value. They must
	// be safe to share.
	ReportedFlags []string
	// UseLogger, unless nil, receives at each opening the logger whose errors become events.
	UseLogger func(*zap.Logger)
	// Recovery, unless nil, precedes the start. It is here, as only a program can read backups.
	Recovery *Recovery
}

// BootFlags returns the settings that determine the member's identity.
func BootFlags(c *config.Member) *boot.Flags {
	return &boot.Flags{
		Name: c.Name, DataDir: c.DataDir, WALDir: c.WALDir,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken,
		AdvertisePeerURLs: listen.FormatURLs(c.AdvertisePeerURLs),
		Reachable:         slices.ContainsFunc(c.AdvertisePeerURLs, isDialablePeerURL),
		Discovered:        c.Discovery.Domain != "",
		JoinExisting:      c.JoinExisting,
		ForceNewCluster:   c.ForceNewCluster,
		RepairFromPeers:   c.RepairFromPeers,
		Timeout:           requestTimeout(c),
		Resolve:           listen.Resolve,
	}
}

// bootFlags adds the options to BootFlags.
func (s *instance) bootFlags() *boot.Flags {
	flags := BootFlags(&s.config)
	flags.RepairCommand = s.options.RepairCommand
	return flags
}

// isDialablePeerURL reports whether an advertised peer URL was chosen for other members to dial.
func isDialablePeerURL(u url.URL) bool {
	return u.String() != config.Default().AdvertisePeerURLs[0].String() && u.Port() != "0"
}

// requestTimeout returns the server-side timeout of a request, as in etcd.
func requestTimeout(c *config.Member) time.Duration { return 5*time.Second + 2*c.ElectionTimeout }

// StopTimeout bounds a graceful stop, including its drain. With continuous backup it leaves time
// for the final upload, even after a leadership transfer that times out, as when all members stop
// at once.
func StopTimeout(c *config.Member) time.Duration {
	const base = node.DrainTimeout + 1500*time.Millisecond
	if c.BackupTo == "" {
		return base
	}
	return base + c.ElectionTimeout + node.BackupFlushTimeout
}
