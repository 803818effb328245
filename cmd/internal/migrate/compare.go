package migrate

import (
	"fmt"
	"net"
	"slices"
)

// Comparison is how detcd's answers differ from etcd's, in sentences for the operator.
type Comparison struct {
	// Opened has what only detcd accepts, with the fix.
	Opened []string
	// Warnings has what only etcd accepted, and what could not be probed.
	Warnings []string
}

// Compare holds detcd's answers against etcd's. A shadow has other ports, and is compared with all
// of etcd's that the same clients can reach.
func Compare(etcd, detcd ProbeResults) (c Comparison) {
	for _, ours := range detcd.All {
		theirs := etcd.matching(ours)
		accepted := slices.ContainsFunc(theirs, func(a ProbeResult) bool { return a.Accepted })
		probe := fmt.Sprintf("%s at the %s port %s", ours.Probe, ours.Role, ours.Address)
		switch {
		case ours.Accepted && !accepted:
			c.Opened = append(c.Opened, fmt.Sprintf("detcd accepts %s, and etcd did not. %s.",
				probe, ours.fix()))
		case !ours.Accepted && accepted:
			c.Warnings = append(c.Warnings, "detcd refuses "+probe+", and etcd accepted that.")
		}
		login := ProbeResult{Role: Client, Address: ours.Address, Probe: noLogin}
		if ours.Role == Client && ours.Probe == plainHTTP &&
			!slices.ContainsFunc(detcd.All, login.asks) {
			c.Warnings = append(c.Warnings, fmt.Sprintf("%s was not probed at %s, which refuses the "+
				"member's own certificate. Check that authentication is as in etcd.",
				noLogin, ours.Address))
		}
	}
	return c
}

// asks reports whether two answers are to the same probe at the same port.
func (a ProbeResult) asks(b ProbeResult) bool {
	return a.Role == b.Role && a.Address == b.Address && a.Probe == b.Probe
}

// matching returns the answers to the same probe at the same port, or else at similar ones.
func (a *ProbeResults) matching(other ProbeResult) []ProbeResult {
	samePort := slices.ContainsFunc(a.All, func(b ProbeResult) bool { return b.Address == other.Address })
	return slices.DeleteFunc(slices.Clone(a.All), func(b ProbeResult) bool {
		if samePort {
			return !b.asks(other)
		}
		return b.Role != other.Role || b.Probe != other.Probe || b.local() && !other.local()
	})
}

// local reports whether only this machine can reach the port.
func (a ProbeResult) local() bool {
	host, _, _ := net.SplitHostPort(a.Address) // from a valid URL
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// fix names the settings that make detcd refuse a probe.
func (a ProbeResult) fix() string {
	prefix, urls := "ETCD_", "ETCD_LISTEN_CLIENT_URLS"
	if a.Role == Peer {
		prefix, urls = "ETCD_PEER_", "ETCD_LISTEN_PEER_URLS"
	}
	switch a.Probe {
	case plainHTTP:
		return "Use https in " + urls
	case noCertificate:
		return fmt.Sprintf("Use https, with %[1]sCLIENT_CERT_AUTH=true and %[1]sTRUSTED_CA_FILE",
			prefix)
	}
	return "Close that port as etcd's was, or enable authentication"
}
