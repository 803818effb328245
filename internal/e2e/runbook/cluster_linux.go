package runbook

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Cluster is the services that should form one cluster.
type Cluster []*Service

// Configure writes the settings of a new cluster with mutual TLS. The peer port is port+1.
func (s *Site) Configure(unit string, port int, machines ...*Machine) (c Cluster) {
	var peers []string
	for _, m := range machines {
		svc := m.Service(unit)
		svc.configure(m.Name, port)
		peers = append(peers, m.Name+"="+svc.Get("ETCD_LISTEN_PEER_URLS"))
		c = append(c, svc)
	}
	c.Set("ETCD_INITIAL_CLUSTER=" + strings.Join(peers, ","))
	return c
}

func (se *Service) configure(name string, port int) {
	client := fmt.Sprintf("https://%s:%d", se.Machine.IP, port)
	peer := fmt.Sprintf("https://%s:%d", se.Machine.IP, port+1)
	se.Set("ETCD_NAME="+name, "ETCD_BCRYPT_COST=4",
		"ETCD_LISTEN_CLIENT_URLS="+client, "ETCD_ADVERTISE_CLIENT_URLS="+client,
		"ETCD_LISTEN_PEER_URLS="+peer, "ETCD_INITIAL_ADVERTISE_PEER_URLS="+peer)
	for _, prefix := range []string{"ETCD_", "ETCD_PEER_"} {
		se.Set(prefix+"CERT_FILE=/etc/detcd/member.pem", prefix+"KEY_FILE=/etc/detcd/member.key",
			prefix+"TRUSTED_CA_FILE=/etc/detcd/ca.pem", prefix+"CLIENT_CERT_AUTH=true")
	}
	// A machine that has the files of `detcdutl certs` uses those.
	if generated := readEnvironmentFile(se.Machine.Path("/etc/detcd/member.env")); generated != nil {
		se.Set(generated...)
	}
}

// Bootstrap starts a new cluster, enables authentication, and starts the writer.
func (s *Site) Bootstrap(c Cluster) {
	s.T.Helper()
	c.Start()
	root := c[0].Client()
	must := func(_ any, err error) {
		s.T.Helper()
		s.must(err)
	}
	for _, name := range []string{"root", "app"} {
		must(root.UserAdd(s.ctx, name, password))
		must(root.RoleAdd(s.ctx, name))
		must(root.UserGrantRole(s.ctx, name, name))
	}
	must(root.RoleGrantPermission(s.ctx, "app", prefix, clientv3.GetPrefixRangeEnd(prefix),
		clientv3.PermissionType(clientv3.PermReadWrite)))
	must(root.AuthEnable(s.ctx))
	root.Close()
	s.Use(c)
	s.StartWriter()
}

// Set is Service.Set for all members.
func (c Cluster) Set(settings ...string) {
	for _, svc := range c {
		svc.Set(settings...)
	}
}

// Start starts all members, and waits until they are ready.
func (c Cluster) Start() { c.concurrently(func(svc *Service) error { return svc.start(true) }) }

// Stop stops all members gracefully.
func (c Cluster) Stop() { c.concurrently(func(svc *Service) error { return svc.member.Stop() }) }

// Kill kills all members.
func (c Cluster) Kill() {
	for _, svc := range c {
		svc.Kill()
	}
}

func (c Cluster) concurrently(action func(*Service) error) {
	var wg sync.WaitGroup
	errs := make([]error, len(c))
	for i, svc := range c {
		wg.Go(func() { errs[i] = action(svc) })
	}
	wg.Wait()
	c[0].Machine.site.must(errors.Join(errs...))
}

// Leader waits for a leader, and returns it.
func (c Cluster) Leader() (leader *Service) {
	c[0].Machine.site.Eventually("find the leader", func() error {
		for _, svc := range c {
			if status, err := svc.status(); err == nil && status.Leader == status.Header.MemberId {
				leader = svc
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return leader
}

func (c Cluster) clientURLs() (urls []string) {
	for _, svc := range c {
		urls = append(urls, svc.ClientURL())
	}
	return urls
}
