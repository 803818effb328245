package server

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	netioconfig "github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/discovery/dnstest"
)

// discovered starts three members at once that were not told of each other, and waits until they serve.
func discovered(t *testing.T, peers []url.URL, configure func(*netioconfig.Member)) (configs []netioconfig.Member, servers []*Server) {
	t.Helper()
	configs, servers = make([]netioconfig.Member, 3), make([]*Server, 3)
	failed := make(chan error, 3)
	for i := range 3 {
		c := loopback(t)
		c.Name, c.InitialCluster = fmt.Sprintf("m%d", i), ""
		c.ListenPeerURLs, c.AdvertisePeerURLs = peers[i:i+1], peers[i:i+1]
		configure(&c)
		configs[i] = c
		go func() {
			s, err := Start(c)
			servers[i] = s
			failed <- err
		}()
	}
	for range 3 {
		if err := <-failed; err != nil {
			t.Fatal(err)
		}
	}
	for i, s := range servers {
		t.Cleanup(func() { s.Close(context.Background()) })
		select {
		case <-s.Ready():
		case <-time.After(suite.Timeout()):
			t.Fatalf("member %d does not get ready", i)
		}
	}
	return configs, servers
}

// expectOneCluster checks that the servers are three named members of one cluster, which store something.
func expectOneCluster(t *testing.T, servers []*Server) {
	t.Helper()
	for _, s := range servers {
		c := dial(t, s)
		if _, err := c.Put(bounded(t), "k", "v"); err != nil {
			t.Fatal(err)
		}
		list, err := c.MemberList(bounded(t))
		if err != nil || len(list.Members) != 3 {
			t.Fatalf("members %v, error %v", list, err)
		}
		for _, m := range list.Members {
			if !strings.HasPrefix(m.Name, "m") {
				t.Errorf("a member has the name %q", m.Name)
			}
		}
	}
}

func TestDiscovery_ByDNS(t *testing.T) {
	peers := []url.URL{reserve(t), reserve(t), reserve(t)}
	records := []string{"member.cluster.test. IN A 127.0.0.1"}
	for _, p := range peers {
		records = append(records, fmt.Sprintf("_etcd-server._tcp.cluster.test. IN SRV 0 0 %s member.cluster.test.", p.Port()))
	}
	change := dnstest.Serve(t, records...)
	configs, servers := discovered(t, peers, func(c *netioconfig.Member) { c.Discovery.Domain = "cluster.test" })
	expectOneCluster(t, servers)

	// Who is a member is known now, and the SRV records are of no interest any more.
	if err := servers[2].Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	change(records[0])
	servers[2] = start(t, configs[2])
	expectOneCluster(t, servers)
}

// The members of a new cluster meet in a running one. A fourth is one too many.
func TestDiscovery_ByRegistry(t *testing.T) {
	registry := start(t, loopback(t))
	client := dial(t, registry)
	config := func(token string) netioconfig.Discovery {
		return netioconfig.Discovery{Registry: netioconfig.Registry{Token: token, ConfigSpec: clientv3.ConfigSpec{
			Endpoints: []string{"http://" + registry.ClientAddr().String()}, DialTimeout: 2 * time.Second, RequestTimeout: 5 * time.Second,
			Secure: &clientv3.SecureConfig{InsecureTransport: true}, Auth: &clientv3.AuthConfig{},
		}}}
	}
	alone := loopback(t)
	alone.Discovery = config("unknown")
	if _, err := Start(alone); err == nil || !strings.Contains(err.Error(), "etcdctl put /_etcd/registry/unknown/_config/size 3") {
		t.Errorf("a token without a size: %v", err)
	}
	if _, err := client.Put(bounded(t), "/_etcd/registry/tkn/_config/size", "3"); err != nil {
		t.Fatal(err)
	}
	_, servers := discovered(t, []url.URL{reserve(t), reserve(t), reserve(t)}, func(c *netioconfig.Member) { c.Discovery = config("tkn") })
	expectOneCluster(t, servers)
	entered, err := client.Get(bounded(t), "/_etcd/registry/tkn/members/", clientv3.WithPrefix())
	if err != nil || len(entered.Kvs) != 3 {
		t.Fatalf("registered are %v, error %v", entered, err)
	}
	for _, kv := range entered.Kvs { // as stock members find and write them
		if _, id := filepath.Split(string(kv.Key)); len(id) == 0 || len(id) > 16 || !strings.HasPrefix(string(kv.Value), "m") || !strings.Contains(string(kv.Value), "=http://127.0.0.1:") {
			t.Errorf("%s: %s", kv.Key, kv.Value)
		}
	}
	late := loopback(t)
	late.Discovery = config("tkn")
	if _, err := Start(late); err == nil || !strings.Contains(err.Error(), "cluster is full") {
		t.Errorf("a fourth member of three: %v", err)
	}
}
