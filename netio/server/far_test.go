package server

import (
	"net/url"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
)

// farAway returns a URL that leads to another one. Each connection takes a while to get there.
func farAway(t *testing.T, to url.URL, takes time.Duration) url.URL {
	t.Helper()
	proxy, address := processtest.ProxyTo(t, to.Host)
	proxy.Set(processtest.Fault{DialDelay: takes})
	return url.URL{Scheme: "http", Host: address}
}

// Members that are far apart are given a long election timeout. That is also how long they wait for
// each other: a new member to learn who it is, and both for their connections.
func TestPeers_FarApartConnectWithALongElectionTimeout(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	const takes = 2200 * time.Millisecond // more than members wait by default
	member := func(name string) (config.Member, string) {
		c := loopback(t)
		c.Name, c.HeartbeatInterval, c.ElectionTimeout = name, 50*time.Millisecond, 30*time.Second
		c.ListenPeerURLs = []url.URL{reserve(t)}
		c.AdvertisePeerURLs = []url.URL{farAway(t, c.ListenPeerURLs[0], takes)}
		return c, c.AdvertisePeerURLs[0].String()
	}
	first, firstURL := member("first")
	first.InitialCluster = "first=" + firstURL
	client := dial(t, start(t, first))
	second, secondURL := member("second")
	second.InitialCluster, second.JoinExisting = first.InitialCluster+",second="+secondURL, true
	if _, err := client.MemberAddAsLearner(bounded(t), []string{secondURL}); err != nil {
		t.Fatal(err)
	}
	s, err := StartWithin(bounded(t), second, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, s)
	select {
	case <-s.Ready():
	case <-bounded(t).Done():
		t.Error("the new member does not get ready")
	}
}
