// Package discovery finds a new cluster's initial members, in DNS SRV records or in a registry
// (etcd's v3 discovery service). The registry is another etcd cluster, in which each member
// registers itself. Names, keys and most of the code are etcd's.
//
// The caller runs discovery once, at a member's first start.
//
// Concurrency: all functions are safe for concurrent use.
package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/srv"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3discovery"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
)

// UsesRegistry reports whether a discovery service is configured.
func UsesRegistry(c *config.Discovery) bool { return len(c.Registry.Endpoints) > 0 }

// Enabled reports whether any discovery method is configured.
func Enabled(c *config.Discovery) bool { return c.Domain != "" || UsesRegistry(c) }

// BySRV returns the members in the domain's SRV records, in --initial-cluster format. A record that
// resolves to an advertised address gets the given name. The others get numbers, which may differ
// between members: names are only informational.
func BySRV(c *config.Discovery, name string, advertised []url.URL,
	log *zap.Logger) (string, error) {
	var found []string
	var errs []error
	for _, kind := range []struct{ scheme, service string }{{"https", "etcd-server-ssl"}, {"http", "etcd-server"}} {
		service := kind.service
		if c.Service != "" {
			service += "-" + c.Service
		}
		members, err := srv.GetCluster(kind.scheme, service, name, c.Domain, types.URLs(advertised))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if err := checkAllResolved(c, service, len(members)); err != nil {
			return "", err
		}
		log.Info("found members in DNS", zap.String("service", service), zap.String("discovery-srv", c.Domain), zap.Strings("members", members))
		found = append(found, members...)
	}
	if len(found) == 0 {
		return "", fmt.Errorf("--discovery-srv=%s: %w", c.Domain, errors.Join(errs...))
	}
	cluster := renumber(found, name)
	if !strings.HasPrefix(cluster, name+"=") && !strings.Contains(cluster, ","+name+"=") {
		return "", fmt.Errorf("cannot find local etcd member %q in SRV records: none of %s "+
			"resolves to an address in --initial-advertise-peer-urls", name, cluster)
	}
	return cluster, nil
}

// checkAllResolved rejects a partial member list. The library omits hosts that have no address yet,
// and members with different lists would bootstrap different clusters.
func checkAllResolved(c *config.Discovery, service string, found int) error {
	_, records, err := net.LookupSRV(service, "tcp", c.Domain)
	if err != nil {
		return err
	}
	if found == len(records) {
		return nil
	}
	var hosts []string
	for _, r := range records {
		hosts = append(hosts, fmt.Sprintf("%s:%d", r.Target, r.Port))
	}
	return fmt.Errorf("the SRV records of _%s._tcp.%s name %s, but only %d of them can be used: each host needs an address, and the scheme that this member advertises must be that of the records",
		service, c.Domain, strings.Join(hosts, ", "), found)
}

// renumber gives the unnamed members unique numbers. The library starts at 0 for each record type,
// so members with and without TLS would collide.
func renumber(members []string, name string) string {
	next := 0
	for i, m := range members {
		if memberName, address, _ := strings.Cut(m, "="); memberName != name {
			members[i] = fmt.Sprintf("%d=%s", next, address)
			next++
		}
	}
	return strings.Join(members, ",")
}

// Register registers this member, and waits until the cluster size is reached or ctx is canceled.
// It returns the members in --initial-cluster format. id is the member id that results from using
// the registry's token as the cluster token.
func Register(ctx context.Context, c *config.Discovery, id uint64, name string,
	advertised []string, log *zap.Logger) (string, error) {
	self := make([]string, len(advertised))
	for i, u := range advertised {
		self[i] = name + "=" + u
	}
	registry := &v3discovery.DiscoveryConfig{
		ConfigSpec: c.Registry.ConfigSpec, Token: c.Registry.Token,
	}
	type result struct {
		cluster string
		err     error
	}
	done := make(chan result, 1)
	go func() { // the library cannot be canceled, so this may run until the process exits
		cluster, err := v3discovery.JoinCluster(log, registry, types.ID(id), strings.Join(self, ","))
		done <- result{cluster, err}
	}()
	select {
	case r := <-done:
		return r.cluster, withAdvice(c, r.err)
	case <-ctx.Done():
		return "", fmt.Errorf("cluster discovery: %w", context.Cause(ctx))
	}
}

// withAdvice adds a remedy to err.
func withAdvice(c *config.Discovery, err error) error {
	token := c.Registry.Token
	switch {
	case err == nil:
		return nil
	case errors.Is(err, v3discovery.ErrFullCluster):
		return fmt.Errorf("%w: all members are already registered under token %q, and this "+
			"member is not one of them; use a new token for a new cluster", err, token)
	case errors.Is(err, v3discovery.ErrSizeNotFound), errors.Is(err, v3discovery.ErrBadSizeKey):
		return fmt.Errorf("%w: set the cluster size first, for example with etcdctl put "+
			"/_etcd/registry/%s/_config/size 3", err, token)
	}
	return fmt.Errorf("cluster discovery with token %q: %w", token, err)
}
