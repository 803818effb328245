// Package shares groups client addresses for fair queuing.
package shares

import (
	"net"
	"net/netip"
)

// Host returns the fair-queuing key of an anonymous client: its address without the port.
func Host(a net.Addr) string {
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return Network(host)
	}
	return Network(a.String())
}

// Network is Host for an address without a port. For IPv6 it returns the /64 network, as one client
// can use any address in it.
func Network(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil && ip.Unmap().Is6() {
		network, _ := ip.Prefix(64)
		return network.String()
	}
	return host
}
