package listen

import (
	"net"
	"net/netip"
)

// ClientKey returns the fair-queuing key of an anonymous client: its address without the port.
func ClientKey(a net.Addr) string {
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return ClientKeyOfHost(host)
	}
	return ClientKeyOfHost(a.String())
}

// ClientKeyOfHost is ClientKey for an address without a port. For IPv6 it returns the /64 network,
// as one client can use any address in it.
func ClientKeyOfHost(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil && ip.Unmap().Is6() {
		network, _ := ip.Prefix(64)
		return network.String()
	}
	return host
}
