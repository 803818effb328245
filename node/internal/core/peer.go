package core

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/node/port"
)

// Peer is a member of a cluster that is being started for the first time.
type Peer struct {
	ID       port.MemberID
	Name     string
	PeerURLs []string
}

// others are the members that this one was told of at its start.
func InitialPeers(c *Config) []Peer {
	if len(c.Bootstrap) > 0 {
		return c.Bootstrap
	}
	return c.Joins
}

// SortedPeers returns the peers in the order of their ids.
func SortedPeers(peers []Peer) []Peer {
	return slices.SortedFunc(slices.Values(peers), func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
}
