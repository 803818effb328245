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

// A starting member reaches its peers by address, unless they are partitioned. Queries return
// immediately, but a replacement request takes simulated time.

var (
	errNoResponse   = errors.New("nobody answers")
	errStartTimeout = errors.New("its operator has waited long enough")
)

// hasPeerURL reports whether url is one of the member's initial or updated peer URLs.
func (s *Seat) hasPeerURL(url string) bool {
	return !s.Removed && slices.Contains(s.listedURLs, url) || slices.Contains(s.Peer.PeerURLs, url)
}

// processAt returns the reachable process at an address, or nil.
func (b *startAttempt) processAt(url string) *Process {
	s, net := b.seat, b.seat.Cluster.World.Net()
	for _, o := range slices.Backward(s.Cluster.Seats) {
		partitioned := net.Blocked(s.Host, o.Host) || net.Blocked(o.Host, s.Host)
		if p := o.occupant(); o.hasPeerURL(url) && !partitioned && p != nil && !p.Failed && !o.Host.Paused() {
			return p
		}
	}
	return nil
}

// Prepare implements boot.Others, as do the following methods.
func (b *startAttempt) Prepare() error { return nil }

func (b *startAttempt) Inquire(url string) (cluster uint64, members []*pb.Member, err error) {
	o := b.processAt(url)
	if o == nil {
		return 0, nil, errNoResponse
	}
	v := o.Member.AcquireView()
	defer v.Release()
	if _, ok := v.Member(uint64(o.Seat.Peer.ID)); !ok {
		return 0, nil, errNoResponse
	}
	return b.seat.Cluster.Setup.Node.ClusterID, v.PBMembers(), nil
}

func (b *startAttempt) AskToBeReplaced(url string, _ uint64, old port.MemberID, w boot.Wish) (string,
	error) {
	c, o := b.seat.Cluster, b.processAt(url)
	if o == nil || c.World.Now() > b.deadline || b.seat.pendingStart != b {
		return "", errNoResponse
	}
	b.seat.repairURLs = append(b.seat.repairURLs, w.URLs...) // any of its requests may take effect
	b.checkNeedsRepair(old)
	request := w.Replacement(old, c.Setup.Limits.StrictReconfig)
	result, done := errNoResponse, false
	finish := func(err error) {
		if !done {
			result, done = err, true
			b.resume()
		}
	}
	o.Seat.Host.Do(0, world.Request, func() {
		call.Replace(o.Member, request, func(err error) { c.After(0, func() { finish(err) }) })
	})
	c.After(startTimeout/2, func() { finish(errNoResponse) })
	b.yield(struct{}{})
	c.Story.Say("%s has sent %s a request to replace %s: error %v", b.seat, o.Seat, c.NameOf(old), result)
	switch result {
	case errNoResponse:
		return "", result
	case nil:
		c.checkReplaced(old, b.seat.repairURLs)
		return "", nil
	}
	return result.Error(), nil
}

func (b *startAttempt) Wait(d time.Duration) error {
	c := b.seat.Cluster
	c.After(d, b.resume)
	if !b.yield(struct{}{}) || c.World.Now() > b.deadline {
		return errStartTimeout
	}
	return nil
}

func (b *startAttempt) Now() port.Instant { return port.Instant(b.seat.Cluster.Now()) }

// checkNeedsRepair fails the run if a start requests the replacement of an intact member. It may
// name a removed predecessor at its address, which a lagging peer still lists.
func (b *startAttempt) checkNeedsRepair(old port.MemberID) {
	s, c := b.seat, b.seat.Cluster
	replaced := c.seatOf(old)
	lacksData := b.damage != nil || s.PutBack != nil || s.FatallyDamaged || s.MayBeDamaged ||
		!b.hasOwnWAL() && (s.Starts > 0 || s.Removed) || s.Removed && !s.Began
	// A run may start a member at the address of a removed one whose machine still runs.
	sameAddress := replaced == s || s.Removed && replaced.hasPeerURL(b.AdvertisePeerURLs[0])
	if replaced.Removed || lacksData && sameAddress {
		return
	}
	c.Failf("only a member with lost or damaged data is replaced",
		"%s requests the replacement of %s, whose data is intact", s.Name, replaced.Name)
}

// checkReplaced verifies a successful replacement: the old member is removed, and another member
// has or had its address.
func (c *Cluster) checkReplaced(old port.MemberID, urls []string) {
	isSuccessor := func(s *Seat) bool { return s.Peer.ID != old && slices.ContainsFunc(urls, s.hasPeerURL) }
	if !c.seatOf(old).Removed || !slices.ContainsFunc(c.Seats, isSuccessor) {
		c.Failf("a repaired member is a new one",
			"%s was reported as replaced by a new member at %v, but was not", c.NameOf(old), urls)
	}
}
