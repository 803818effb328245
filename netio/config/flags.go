package config

import (
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
)

// Flags returns the settings that determine the member's identity.
func Flags(c *Member) *boot.Flags {
	return &boot.Flags{
		Name: c.Name, DataDir: c.DataDir, WALDir: c.WALDir,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken,
		AdvertisePeerURLs: Texts(c.AdvertisePeerURLs), Discovered: c.Discovery.Domain != "",
		JoinExisting: c.JoinExisting, ForceNewCluster: c.ForceNewCluster, RepairFromPeers: c.RepairFromPeers, RepairCommand: c.RepairCommand,
		Reachable: slices.ContainsFunc(c.AdvertisePeerURLs, isDialablePeerURL),
		Timeout:   RequestTimeout(c),
		Resolve: func(hostPort string) (string, error) {
			a, err := net.ResolveTCPAddr("tcp", hostPort)
			if err != nil {
				return "", err
			}
			return a.String(), nil
		},
	}
}

// RequestTimeout returns the server-side timeout of a request, as in etcd.
func RequestTimeout(c *Member) time.Duration { return 5*time.Second + 2*c.ElectionTimeout }

// StopTimeout bounds a graceful stop, including its drain. With continuous backup it leaves time for
// the final upload, even after a leadership transfer that times out, as when all members stop at
// once.
func StopTimeout(c *Member) time.Duration {
	const base = node.DrainTimeout + 1500*time.Millisecond
	if c.BackupTo == "" {
		return base
	}
	return base + c.ElectionTimeout + node.BackupFlushTimeout
}

// Texts formats URLs as strings.
func Texts(urls []url.URL) (texts []string) {
	for i := range urls {
		texts = append(texts, urls[i].String())
	}
	return texts
}

// isDialablePeerURL reports whether an advertised peer URL was chosen for other members to dial.
func isDialablePeerURL(u url.URL) bool {
	return u.String() != Default().AdvertisePeerURLs[0].String() && u.Port() != "0"
}
