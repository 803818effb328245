package listen

import (
	"net"
	"net/netip"
	"testing"
)

func TestHost(t *testing.T) {
	tcp := func(s string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s)) }
	for from, want := range map[net.Addr]string{
		tcp("10.0.0.1:999"):                             "10.0.0.1",
		tcp("[2001:db8:1:2:3:4:5:6]:999"):               "2001:db8:1:2::/64",
		tcp("[::ffff:10.0.0.1]:999"):                    "10.0.0.1",
		&net.UnixAddr{Name: "/run/socket", Net: "unix"}: "/run/socket",
	} {
		if got := ClientKey(from); got != want {
			t.Errorf("%v: %q, want %q", from, got, want)
		}
	}
}
