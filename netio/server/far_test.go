package server

import (
	"io"
	"net"
	"net/url"
	"sync"
	"testing"
	"time"
)

// farAway returns a URL that leads to another one. Each connection takes a while to get there.
func farAway(t *testing.T, to url.URL, takes time.Duration) url.URL {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	carry := func(near net.Conn) {
		defer near.Close()
		select {
		case <-time.After(takes):
		case <-t.Context().Done():
			return
		}
		far, err := net.Dial("tcp", to.Host)
		if err != nil {
			return
		}
		var back sync.WaitGroup
		back.Go(func() { _, _ = io.Copy(near, far); _ = near.Close() })
		_, _ = io.Copy(far, near)
		_ = far.Close()
		back.Wait()
	}
	var all sync.WaitGroup
	all.Go(func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			all.Go(func() { carry(near) })
		}
	})
	t.Cleanup(func() { _ = l.Close(); all.Wait() })
	return url.URL{Scheme: "http", Host: l.Addr().String()}
}

// Members that are far apart are given a long election timeout. That is also how long they wait for
// each other: a new member to learn who it is, and both for their connections.
func TestPeers_FarApartConnectWithALongElectionTimeout(t *testing.T) {
	t.Parallel()
	const takes = 2200 * time.Millisecond // more than members wait by default
	member := func(name string) (Config, string) {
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
	s, err := StartWithin(bounded(t), second)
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
