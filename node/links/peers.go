package links

import (
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// maxUnlistedPeers bounds the guests of a member. A cluster has never that many members that one of them
// does not know.
const maxUnlistedPeers = 64

// Peers is whom a member keeps up with: the other members that its own state names, and guests. To
// each of them it has a Link, which the network holds.
//
// A guest is a member that the state does not name yet. A member that lags, or has just been added
// itself, may not know who else was added since. If one of these leads, it must be heard, and
// answered: there may be nobody else from whom the lagging one could learn more. So whoever says
// that it belongs to the same cluster is let in, and says where it can be reached, for as long as
// its connection lasts. (Who may say so is decided by TLS, as for all members.)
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

// NewPeers returns the peers of a member that knows nobody yet: until Set it refuses all.
func NewPeers(s Self) *Peers { return &Peers{self: s} }

func (p *Peers) find(id port.MemberID) int {
	return slices.IndexFunc(p.known, func(a knownPeer) bool { return a.id == id })
}

// Set says who the members are from now on. The links to those who have left end, with all their
// connections. Each one who stays or comes has a link: the one that there is goes on and is told
// where the peer is now (Link.SetURLs), or there is a new one.
func (p *Peers) Set(list []port.Peer) (dropped []port.MemberID, current []port.Peer) {
	p.initialized, p.removed = true, nil
	for _, q := range list {
		if q.Removed {
			p.removed = append(p.removed, q.ID)
		}
	}
	p.known = slices.DeleteFunc(p.known, func(a knownPeer) bool {
		listed := slices.ContainsFunc(list, func(q port.Peer) bool { return q.ID == a.id })
		if (listed || a.unlisted) && !p.wasRemoved(a.id) {
			return false
		}
		dropped = append(dropped, a.id)
		return true
	})
	for _, q := range list {
		if q.ID == p.self.ID || q.Removed {
			continue
		}
		current = append(current, q)
		if i := p.find(q.ID); i >= 0 {
			p.known[i].unlisted = false
		} else {
			p.known = append(p.known, knownPeer{id: q.ID})
		}
	}
	return dropped, current
}

func (p *Peers) wasRemoved(id port.MemberID) bool { return slices.Contains(p.removed, id) }

// Judge returns what to answer to the greeting of somebody who has dialled. f is what this member
// says of format versions.
func (p *Peers) Judge(g Greeting, f port.Formats) Verdict {
	known := p.find(g.From) >= 0
	switch {
	case !g.hasCommonVersion():
		return WrongVersion
	case g.isMemberListRequest() && p.self.Tells:
		return AboutUs
	case g.Cluster != p.self.Cluster:
		return WrongCluster
	case g.Verdict == ReplaceMe && p.self.Replaces:
		return ReplaceMe
	case g.To != p.self.ID:
		return WrongTarget
	case p.wasRemoved(g.From):
		return RemovedMember
	case !known && (!p.initialized || g.Version < payloadVersion):
		return UnknownMember
	case Readable(f, g.Formats.Reads.Known()) != nil:
		return WrongFormat
	case !known:
		return WhereAreYou
	}
	return Welcome
}

// Reports says whether the member is told of a handshake with this verdict. A member without peers
// is also told of one that is meant for another member of its cluster: it may be about to bootstrap
// that cluster again, at the address of its own replacement.
func (p *Peers) Reports(v Verdict) bool {
	return v.OfMember() || v == WrongTarget && len(p.known) == 0
}

var markUnlistedPeer = mark.Rare("a member takes one in that it has not heard of yet")

// Meet takes in a guest, who has been judged WhereAreYou and has said where it is. If it returns
// false, the guest's connection ends, and it calls again.
func (p *Peers) Meet(id port.MemberID) bool {
	if p.find(id) >= 0 {
		return true // Set, or another connection, came first
	}
	unlisted := 0
	for _, a := range p.known {
		if a.unlisted {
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

// Dismiss forgets a guest that has no connection any more. It returns false for all others.
func (p *Peers) Dismiss(id port.MemberID) bool {
	i := p.find(id)
	if i < 0 || !p.known[i].unlisted {
		return false
	}
	p.known = slices.Delete(p.known, i, i+1)
	return true
}
