package cluster

import (
	"net"
	"sync"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// Network is a TCP proxy in front of each member's peer port.
type Network struct {
	members []*Member
	proxies []*processtest.Proxy // in the order of members
}

// NetworkFault is a network fault: a partition or a delay. The zero value is a healthy network.
type NetworkFault struct {
	// Cut reports whether traffic from one member to another is blocked. An unidentified member is
	// nil.
	Cut   func(from, to *Member) bool
	Delay time.Duration
}

func newNetwork(members []*Member) (*Network, error) {
	n := &Network{members: members}
	for _, m := range members {
		l, err := net.Listen("tcp", m.proxy)
		if err != nil {
			n.close()
			return nil, err
		}
		n.proxies = append(n.proxies, processtest.NewProxy(l, m.peer))
	}
	return n, nil
}

// Set replaces the fault. Blocked data is then delivered, as TCP does after a partition.
func (n *Network) Set(t NetworkFault) {
	for i, p := range n.proxies {
		fault := processtest.Fault{Delay: t.Delay}
		if t.Cut != nil {
			fault.Hold = n.partition(t, n.members[i])
		}
		p.Set(fault)
	}
}

// partition applies t.Cut to the connections that a member accepts.
func (n *Network) partition(t NetworkFault, target *Member) func(net.Conn, bool) bool {
	var dialers sync.Map // by connection, as the lookup is slow
	return func(client net.Conn, toTarget bool) bool {
		dialer, known := dialers.Load(client)
		if !known {
			dialer, _ = dialers.LoadOrStore(client, dialerOf(client, n.members))
		}
		if toTarget {
			return t.Cut(dialer.(*Member), target)
		}
		return t.Cut(target, dialer.(*Member))
	}
}

// dialerOf returns the member that dialed conn, or nil if it is gone. It works only on Linux.
// Elsewhere a partition blocks only a member's incoming connections.
func dialerOf(conn net.Conn, members []*Member) *Member {
	for _, m := range members {
		if m.process.Dialed(conn) {
			return m
		}
	}
	return nil
}

// Reset closes all connections between members. Blocked data is lost.
func (n *Network) Reset() {
	for _, p := range n.proxies {
		p.Reset()
	}
}

func (n *Network) close() {
	for _, p := range n.proxies {
		p.Close()
	}
}
