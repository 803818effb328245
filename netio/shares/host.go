// Package shares says which clients count as one where clients take turns.
package shares

import (
	"net"
	"net/netip"
)

// Host is by what clients that don't say who they are count as one: an address without its port.
func Host(a net.Addr) string {
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return Network(host)
	}
	return Network(a.String())
}

// Network is Host for an address without a port. Of IPv6 it is the network, as one client has as many
// addresses there as it likes.
func Network(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil && ip.Unmap().Is6() {
		network, _ := ip.Prefix(64)
		return network.String()
	}
	return host
}
