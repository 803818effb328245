// Package discovery finds the members of a cluster that begins, for a member that was not told them: in the SRV records of a DNS domain, or in a
// registry where each member enters itself, which is an etcd cluster of its own (etcd calls it the v3 discovery service). Names and keys are etcd's,
// and so is most of the code behind them.
//
// It leaves to others who asks, and when: a member asks once, at its very first start.
//
// Concurrency: functions may be called by any goroutine.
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
)

// Config says where to look. The zero Config: nowhere.
type Config struct {
	// Domain has the SRV records _etcd-server._tcp, and _etcd-server-ssl._tcp for members with TLS. Service, unless empty, is added to these names
	// after another "-".
	Domain, Service string
	// Registry is the cluster that serves for discovery, with the token of the cluster that begins. It is asked if it has endpoints.
	Registry v3discovery.DiscoveryConfig
}

// Registers says that members enter themselves in a registry.
func (c *Config) Registers() bool { return len(c.Registry.Endpoints) > 0 }

// Wanted says that there is somewhere to look.
func (c *Config) Wanted() bool { return c.Domain != "" || c.Registers() }

// BySRV returns the members that the SRV records of the domain name, as --initial-cluster has them. A record is the member called name if it leads to one of
// the addresses that this member advertises. The others get numbers for names: names are for people, and each member sees others here.
func (c *Config) BySRV(name string, advertised []url.URL, log *zap.Logger) (string, error) {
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
		if err := c.checkAllResolved(service, len(members)); err != nil {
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

// checkAllResolved refuses a part of the members. The library leaves out those whose hosts have no address yet. Members that begin with different lists would begin different
// clusters.
func (c *Config) checkAllResolved(service string, found int) error {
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

// renumber gives numbers anew to the members that have no name. The library begins with 0 for each kind of record, and a member with TLS would be the same as one without.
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

// Register enters this member in the registry, and waits until as many have done so as the cluster is to have. It returns them as --initial-cluster has them.
// id is the member's in a cluster whose token is the registry's. It gives up when ctx ends.
func (c *Config) Register(ctx context.Context, id uint64, name string, advertised []string, log *zap.Logger) (string, error) {
	self := make([]string, len(advertised))
	for i, u := range advertised {
		self[i] = name + "=" + u
	}
	type result struct {
		cluster string
		err     error
	}
	done := make(chan result, 1)
	go func() { // the library can't be told to give up: what it does then ends with the process
		cluster, err := v3discovery.JoinCluster(log, &c.Registry, types.ID(id), strings.Join(self, ","))
		done <- result{cluster, err}
	}()
	select {
	case r := <-done:
		return r.cluster, c.withAdvice(r.err)
	case <-ctx.Done():
		return "", fmt.Errorf("cluster discovery: %w", context.Cause(ctx))
	}
}

// withAdvice adds what to do.
func (c *Config) withAdvice(err error) error {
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
