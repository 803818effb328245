package server

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
)

// peerNetwork is the member's transport. It accepts connections only after the first SetPeers.
// Otherwise a peer could be rejected as unknown while this member still reads its disk. Until then,
// connections queue in the kernel.
type peerNetwork struct {
	*transport.Transport
	latch *latch
}

var _ port.Network = (*peerNetwork)(nil)

// SetPeers implements port.Network.
func (p *peerNetwork) SetPeers(list []port.Peer) {
	p.Transport.SetPeers(list)
	p.latch.open()
}

// latch is a latch that opens once and stays open.
type latch struct {
	opened chan struct{}
	once   sync.Once
}

func (g *latch) open() { g.once.Do(func() { close(g.opened) }) }

// latchedListener blocks Accept until its latch opens.
type latchedListener struct {
	net.Listener
	latch *latch
}

// Accept implements net.Listener.
func (l latchedListener) Accept() (net.Conn, error) {
	<-l.latch.opened
	return l.Listener.Accept()
}

// Close implements net.Listener. It opens the latch, so that Accept returns.
func (l latchedListener) Close() error {
	err := l.Listener.Close()
	l.latch.open()
	return err
}

// peerSockets holds the peer listeners until the transport exists.
type peerSockets struct {
	listeners []net.Listener
	// tls is also used to dial peers.
	tls *tls.Credentials
}

// listenPeers opens the peer listeners, without accepting connections yet.
func listenPeers(c *config.Member, pool *listen.Pool, log port.Logger) (s *peerSockets, err error) {
	s = &peerSockets{}
	if slices.ContainsFunc(c.ListenPeerURLs, listen.RequiresTLS) && !tls.CanListen(&c.PeerTLS) {
		return nil, fmt.Errorf("TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer urls %v with HTTPS scheme", listen.FormatURLs(c.ListenPeerURLs))
	}
	s.tls, err = tls.OpenPeer(c.PeerTLS, log)
	if err != nil {
		return nil, err
	}
	s.listeners, err = transport.Listen(listen.FormatURLs(c.ListenPeerURLs), s.tls,
		listenOptions(c, pool))
	return s, err
}

// close closes the sockets that no transport has taken over.
func (s *peerSockets) close() error {
	var errs []error
	for _, l := range s.listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// localAddr returns the source address for dialling peers, if SetMemberLocalAddr is set. As in
// etcd, it is the first suitable advertised IP, so peers that check addresses see a known one.
func localAddr(c *config.Member, log port.Logger) net.IP {
	if !c.SetMemberLocalAddr {
		return nil
	}
	for i := range c.AdvertisePeerURLs {
		if ip := net.ParseIP(c.AdvertisePeerURLs[i].Hostname()); ip != nil && !ip.IsLoopback() && !ip.IsUnspecified() {
			log.Log(port.Info, "setting member local address", "LocalAddr", ip)
			return ip
		}
	}
	log.Log(port.Warn, "unable to set a member local address due to lack of suitable local addresses", "advertise-peer-urls", listen.FormatURLs(c.AdvertisePeerURLs))
	return nil
}

// openPeers creates the transport, which takes ownership of the peer listeners.
func (s *instance) openPeers(cluster uint64, log port.Logger) {
	c, sockets, d := &s.config, s.sockets, s.driver
	g := &latch{opened: make(chan struct{})}
	listeners := sockets.listeners
	sockets.listeners = nil
	for i := range listeners {
		log.Log(port.Info, "serving peer traffic", "address", listeners[i].Addr().String())
		listeners[i] = latchedListener{listeners[i], g}
	}
	handler := &peerHandler{driver: d, cluster: cluster, memberList: s.encodedMemberList,
		timeSeries: s.recorder.Numbers,
		recoveries: func() ([]string, error) { return boot.DoneRecoveries(disk.System, c.DataDir) }}
	t := transport.New(transport.Config{
		Self: s.self, Cluster: cluster, URLs: listen.FormatURLs(c.AdvertisePeerURLs), MemberListRequest: s.encodedMemberList,
		HTTPHandler: handler, Replace: s.handleReplace,
		Listeners: listeners, TLS: sockets.tls, Deliver: d.Receive, PeerConnected: d.PeerConnected, Gone: d.Gone,
		Logger: log, MaxPendingConns: s.descriptors.MaxPendingConns, LocalAddr: localAddr(c, log),
		ObserveRoundTrip: s.metrics.ObserveRoundTrip, ElectionTimeout: c.ElectionTimeout,
		Dialed: func(g links.Handshake) {
			if g.Cluster != cluster && !s.isReady() {
				d.Turn(func(m call.Replica) { m.(*node.Member).OtherClusterDialed(g) })
			}
		},
		Refused: func(by port.MemberID, verdict links.Verdict) {
			if verdict == links.RemovedMember {
				d.ReportedRemoved(by)
			}
		},
	})
	s.peers = &peerNetwork{t, g}
}
