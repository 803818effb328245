package links

import (
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// maxUnlistedPeers limits a member's unlisted peers. No real cluster has that many unknown members.
const maxUnlistedPeers = 64

// Peers is the set of a member's peers: those in its member list, and unlisted ones. The network
// holds a Link for each.
//
// An unlisted peer is a member that the local state does not include yet, because this member lags
// or has just joined. That peer may be the leader, and the only source of the missing entries. So
// any dialer with the same cluster id is accepted, and sends its peer URLs. It remains a peer while
// its connection lasts. TLS authenticates it, like any member.
type Peers struct {
	self        Self
	initialized bool // Set was called
	known       []knownPeer
	removed     []port.MemberID
}

type knownPeer struct {
	id       port.MemberID
	unlisted bool
}

// NewPeers returns an empty set, which rejects all members until Set is called.
func NewPeers(s Self) *Peers { return &Peers{self: s} }

func (p *Peers) find(id port.MemberID) int {
	return slices.IndexFunc(p.known, func(known knownPeer) bool { return known.id == id })
}

// Set replaces the member list. The caller closes the links and connections of the dropped peers.
// For each current peer, it updates the existing link (Link.SetURLs) or creates one.
func (p *Peers) Set(members []port.Peer) (dropped []port.MemberID, current []port.Peer) {
	p.initialized = true
	p.removed = nil
	for _, peer := range members {
		if peer.Removed {
			p.removed = append(p.removed, peer.ID)
		}
	}
	p.known = slices.DeleteFunc(p.known, func(known knownPeer) bool {
		listed := slices.ContainsFunc(members, func(peer port.Peer) bool { return peer.ID == known.id })
		if (listed || known.unlisted) && !p.wasRemoved(known.id) {
			return false
		}
		dropped = append(dropped, known.id)
		return true
	})
	for _, peer := range members {
		if peer.ID == p.self.ID || peer.Removed {
			continue
		}
		current = append(current, peer)
		if i := p.find(peer.ID); i >= 0 {
			p.known[i].unlisted = false
		} else {
			p.known = append(p.known, knownPeer{id: peer.ID})
		}
	}
	return dropped, current
}

func (p *Peers) wasRemoved(id port.MemberID) bool { return slices.Contains(p.removed, id) }

// CheckHandshake returns the verdict on an inbound handshake. f is this member's format versions.
func (p *Peers) CheckHandshake(g Handshake, f port.Formats) Verdict {
	known := p.find(g.From) >= 0
	switch {
	case !g.hasCommonVersion():
		return WrongVersion
	case g.isMemberListRequest() && p.self.ServesMemberList:
		return MemberListRequest
	case g.Cluster != p.self.Cluster:
		return WrongCluster
	case g.Verdict == ReplacementRequest && p.self.ServesReplacement:
		return ReplacementRequest
	case g.To != p.self.ID:
		return WrongTarget
	case p.wasRemoved(g.From):
		return RemovedMember
	case !g.isSupported():
		return WrongVersion
	case !known && !p.initialized:
		return UnknownMember
	case Readable(f, g.Formats.Reads) != nil:
		return WrongFormat
	case !known:
		return URLsRequested
	}
	return Accepted
}

// ShouldNotify reports whether the member is notified of a handshake with this verdict. A member
// without peers is also notified of one addressed to another member of its cluster: it may be about
// to bootstrap that cluster again, at the address of its own replacement.
func (p *Peers) ShouldNotify(v Verdict) bool {
	return v.OfMember() || v == WrongTarget && len(p.known) == 0
}

var markUnlistedPeer = mark.Rare("a member accepts a peer that is not in its member list")

// AddUnlisted adds an unlisted peer that has sent its URLs after URLsRequested. If it returns
// false, the caller closes the connection, and the peer redials.
func (p *Peers) AddUnlisted(id port.MemberID) bool {
	if p.find(id) >= 0 {
		return true // Set, or another connection, came first
	}
	unlisted := 0
	for _, known := range p.known {
		if known.unlisted {
			unlisted++
		}
	}
	if p.wasRemoved(id) || unlisted >= maxUnlistedPeers {
		return false
	}
	markUnlistedPeer.Hit()
	p.known = append(p.known, knownPeer{id: id, unlisted: true})
	return true
}

// RemoveUnlisted removes a disconnected peer if it is unlisted, and reports whether it did.
func (p *Peers) RemoveUnlisted(id port.MemberID) bool {
	i := p.find(id)
	if i < 0 || !p.known[i].unlisted {
		return false
	}
	p.known = slices.Delete(p.known, i, i+1)
	return true
}
