package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/detcd/detcd/netio/discovery"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/datadir"
)

// discoveredName is the file in the data directory that caches the discovered members, in the
// format of --initial-cluster. It is written before the identity. A member that crashes before
// creating its WAL must bootstrap the same cluster, whatever discovery would return later.
const discoveredName = "DISCOVERED"

// discover sets InitialCluster from discovery, if that is configured.
func (s *instance) discover(ctx context.Context, hasIdentity bool) error {
	c := &s.config
	if !discovery.Enabled(&c.Discovery) {
		return nil
	}
	if discovery.UsesRegistry(&c.Discovery) {
		if c.JoinExisting && !hasIdentity {
			return errors.New("--discovery-endpoints cannot be used with " +
				"--initial-cluster-state=existing: discovery only bootstraps new clusters; list " +
				"the members in --initial-cluster")
		}
		c.InitialClusterToken = c.Discovery.Registry.Token
	}
	if hasIdentity {
		text, err := s.startup.ReadNote(discoveredName)
		if errors.Is(err, datadir.ErrNote) {
			return fmt.Errorf("%w. It caches the members that --discovery found, and is needed "+
				"only until the member first serves clients: remove it", err)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		c.InitialCluster = strings.TrimSpace(text)
	} else {
		found, err := s.lookupMembers(ctx)
		if err != nil {
			return err
		}
		c.InitialCluster = found
		if err := s.startup.WriteNote(discoveredName, found+"\n"); err != nil {
			return err
		}
	}
	s.startup.InitialCluster = c.InitialCluster
	s.startup.InitialClusterToken = c.InitialClusterToken
	return nil
}

func (s *instance) lookupMembers(ctx context.Context) (string, error) {
	c := &s.config
	if !discovery.UsesRegistry(&c.Discovery) {
		return discovery.BySRV(&c.Discovery, c.Name, c.AdvertisePeerURLs, s.log)
	}
	advertised := listen.FormatURLs(c.AdvertisePeerURLs)
	id := uint64(core.MemberIDFor(advertised, c.InitialClusterToken))
	return discovery.Register(ctx, &c.Discovery, id, c.Name, advertised, s.log)
}
