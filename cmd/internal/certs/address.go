package certs

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

const clientPort, peerPort = "2379", "2380"

// dnsName allows underscores, as Compose does. Its last label is no number, which would be a
// mistyped IP address.
var dnsName = regexp.MustCompile(`^(\*\.)?(\w[\w-]*\.)*(\d+[a-z_-]|[a-z_])[\w-]*$`)

// address is a host of a member, and the port on which clients reach it there.
type address struct{ host, port string }

// parseAddress accepts a DNS name or an IP address, with or without a port, or a URL.
func parseAddress(text string) (address, error) {
	a := address{host: text}
	if _, err := netip.ParseAddr(text); err != nil {
		a = splitURL(text)
	}
	if a.port == "" || a.port == peerPort { // the latter is from --initial-cluster
		a.port = clientPort
	}
	a.host = strings.ToLower(strings.TrimSuffix(a.host, "."))
	valid := dnsName.MatchString(a.host)
	if ip, err := netip.ParseAddr(a.host); err == nil {
		a.host = ip.Unmap().String()
		valid = ip.Zone() == "" && !ip.Unmap().IsUnspecified()
	}
	port, err := strconv.ParseUint(a.port, 10, 16)
	if !valid || err != nil || port == 0 {
		return a, fmt.Errorf("invalid address %q: give a DNS name, IP address or URL at which "+
			"other machines reach the member", text)
	}
	return a, nil
}

// splitURL returns no host unless text is HOST[:PORT], or a URL that has no more than that.
func splitURL(text string) address {
	scheme, rest, isURL := strings.Cut(text, "://")
	if isURL && scheme != "http" && scheme != "https" {
		return address{}
	}
	hostPort := strings.TrimSuffix(cmp.Or(rest, text), "/")
	u, err := url.Parse("//" + hostPort)
	if err != nil || u.Host != hostPort {
		return address{}
	}
	return address{u.Hostname(), u.Port()}
}

func (a address) String() string { return net.JoinHostPort(a.host, a.port) }

func (a address) isWildcard() bool { return strings.HasPrefix(a.host, "*") }
