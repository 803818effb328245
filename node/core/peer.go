package core

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/node/port"
)

// Peer describes a member in the initial configuration of a cluster.
type Peer struct {
	ID       port.MemberID
	Name     string
	PeerURLs []string
}

// InitialPeers returns the members that this member was configured with at startup.
func InitialPeers(c *Config) []Peer {
	if len(c.Bootstrap) > 0 {
		return c.Bootstrap
	}
	return c.Joins
}

// SortedPeers returns a copy of peers, sorted by id.
func SortedPeers(peers []Peer) []Peer {
	return slices.SortedFunc(slices.Values(peers), func(a, b Peer) int {
		return cmp.Compare(a.ID, b.ID)
	})
}
