package cluster

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// A start reaches other members by their addresses, unless the network is cut between them. It sees
// at once what they know; a wish to be replaced takes its time.

var (
	errNobody    = errors.New("nobody answers")
	errImpatient = errors.New("its operator has waited long enough")
)

// isAt says whether an address is the member's first one, or the one that it was moved to.
func (s *Seat) isAt(url string) bool {
	return !s.Removed && slices.Contains(s.listedAt, url) || slices.Contains(s.Peer.PeerURLs, url)
}

// at returns the member that answers at an address; nil: none does.
func (b *start) at(url string) *Process {
	s, net := b.seat, b.seat.Cluster.World.Net()
	for _, o := range slices.Backward(s.Cluster.Seats) {
		cut := net.Blocked(s.Host, o.Host) || net.Blocked(o.Host, s.Host)
		if p := o.occupant(); o.isAt(url) && !cut && p != nil && !p.Failed && !o.Host.Paused() {
			return p
		}
	}
	return nil
}

// Prepare implements boot.Others, and so do the next ones.
func (b *start) Prepare() error { return nil }

func (b *start) Inquire(url string) (cluster uint64, members []*pb.Member, err error) {
	o := b.at(url)
	if o == nil {
		return 0, nil, errNobody
	}
	v := o.Member.AcquireView()
	defer v.Release()
	if _, knows := v.Member(uint64(o.Seat.Peer.ID)); !knows {
		return 0, nil, errNobody
	}
	return b.seat.Cluster.Setup.Node.ClusterID, v.PBMembers(), nil
}

func (b *start) AskToBeReplaced(url string, _ uint64, old port.MemberID, w boot.Wish) (string,
	error) {
	c, o := b.seat.Cluster, b.at(url)
	if o == nil || c.World.Now() > b.until || b.seat.starting != b {
		return "", errNobody
	}
	b.seat.repairURLs = append(b.seat.repairURLs, w.URLs...) // any of its requests may take effect
	b.checkNeedsRepair(old)
	wish := w.Replacement(old, c.Setup.Limits.StrictReconfig)
	answer, over := errNobody, false
	end := func(err error) {
		if !over {
			answer, over = err, true
			b.resume()
		}
	}
	o.Seat.Host.Do(0, world.Request, func() {
		call.Replace(o.Member, wish, func(err error) { c.After(0, func() { end(err) }) })
	})
	c.After(startPatience/2, func() { end(errNobody) })
	b.yield(struct{}{})
	c.Story.Say("%s has asked %s to replace %s: error %v", b.seat, o.Seat, c.NameOf(old), answer)
	switch answer {
	case errNobody:
		return "", answer
	case nil:
		c.wasReplaced(old, b.seat.repairURLs)
		return "", nil
	}
	return answer.Error(), nil
}

func (b *start) Wait(d time.Duration) error {
	c := b.seat.Cluster
	if c.After(d, b.resume); !b.yield(struct{}{}) || c.World.Now() > b.until {
		return errImpatient
	}
	return nil
}

func (b *start) Now() port.Instant { return port.Instant(b.seat.Cluster.Now()) }

// checkNeedsRepair fails the run if a start asks to replace a member whose data is intact. It may
// ask about a removed predecessor at its address, which a lagging peer still lists.
func (b *start) checkNeedsRepair(old port.MemberID) {
	s, c := b.seat, b.seat.Cluster
	victim := c.seatOf(old)
	lacksData := b.damage != nil || s.PutBack != nil || s.FatallyDamaged || s.MayBeDamaged ||
		!b.hasOwnWAL() && (s.Starts > 0 || s.Removed) || s.Removed && !s.Began
	// A run may start a member at the address of a removed one whose machine still runs.
	sameAddress := victim == s || s.Removed && victim.isAt(b.AdvertisePeerURLs[0])
	if victim.Removed || lacksData && sameAddress {
		return
	}
	c.Failf("only a member with lost or damaged data is replaced",
		"%s asks to replace %s, whose data is intact", s.Name, victim.Name)
}

// wasReplaced holds an answer to its word: the old member belongs to the cluster no more, and there
// is a new one at its place, or was.
func (c *Cluster) wasReplaced(old port.MemberID, urls []string) {
	heir := func(s *Seat) bool { return s.Peer.ID != old && slices.ContainsFunc(urls, s.isAt) }
	if !c.seatOf(old).Removed || !slices.ContainsFunc(c.Seats, heir) {
		c.Failf("a repaired member is a new one",
			"%s was told that a new member has taken its place at %v, and that is not so", c.NameOf(old), urls)
	}
}
