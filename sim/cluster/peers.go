package cluster

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/boot"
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
func (s *Replica) hasPeerURL(url string) bool {
	return !s.Removed && slices.Contains(s.listedURLs, url) || slices.Contains(s.Peer.PeerURLs, url)
}

// processAt returns the reachable process at an address, or nil.
func (a *startAttempt) processAt(url string) *Process {
	s, net := a.replica, a.replica.Cluster.World.Net()
	for _, o := range slices.Backward(s.Cluster.Replicas) {
		partitioned := net.Blocked(s.Host, o.Host) || net.Blocked(o.Host, s.Host)
		if p := o.occupant(); o.hasPeerURL(url) && !partitioned && p != nil && !p.Failed && !o.Host.Paused() {
			return p
		}
	}
	return nil
}

// Prepare implements boot.Others, as do the following methods.
func (a *startAttempt) Prepare() error { return nil }

func (a *startAttempt) FetchMemberList(
	url string,
) (cluster uint64, members []*pb.Member, err error) {
	o := a.processAt(url)
	if o == nil {
		return 0, nil, errNoResponse
	}
	v := o.Member.AcquireView()
	defer v.Release()
	if _, ok := v.Member(uint64(o.Replica.Peer.ID)); !ok {
		return 0, nil, errNoResponse
	}
	return a.replica.Cluster.Setup.Node.ClusterID, v.PBMembers(), nil
}

func (a *startAttempt) RequestReplacement(url string, _ uint64, old port.MemberID, replacement boot.ReplacementRequest) (string,
	error) {
	c, o := a.replica.Cluster, a.processAt(url)
	if o == nil || c.World.Now() > a.deadline || a.replica.pendingStart != a {
		return "", errNoResponse
	}
	a.replica.repairURLs = append(a.replica.repairURLs, replacement.URLs...) // any of its requests may take effect
	a.checkNeedsRepair(old)
	received, err := boot.DecodeReplacementRequest(replacement.Encode())
	if err != nil {
		c.Failf("recoverability", "%s cannot read the request of %s: %v", o.Replica, a.replica, err)
	}
	request := received.Replacement(old)
	result, done := errNoResponse, false
	finish := func(err error) {
		if !done {
			result, done = err, true
			a.resume()
		}
	}
	o.Replica.Host.Do(0, world.Request, func() {
		call.Replace(o.Member, request, func(err error) { c.After(0, func() { finish(err) }) })
	})
	c.After(startTimeout/2, func() { finish(errNoResponse) })
	a.yield(struct{}{})
	c.Story.Say("%s has sent %s a request to replace %s: error %v", a.replica, o.Replica, c.NameOf(old), result)
	switch result {
	case errNoResponse:
		return "", result
	case nil:
		c.checkReplaced(old, a.replica.repairURLs)
		return "", nil
	}
	return result.Error(), nil
}

func (a *startAttempt) Wait(d time.Duration) error {
	c := a.replica.Cluster
	c.After(d, a.resume)
	if !a.yield(struct{}{}) || c.World.Now() > a.deadline {
		return errStartTimeout
	}
	return nil
}

func (a *startAttempt) Now() port.Instant { return port.Instant(a.replica.Cluster.Now()) }

// checkNeedsRepair fails the run if a start requests the replacement of an intact member. It may
// name a removed predecessor at its address, which a lagging peer still lists.
func (a *startAttempt) checkNeedsRepair(old port.MemberID) {
	s, c := a.replica, a.replica.Cluster
	replaced := c.replicaOf(old)
	lacksData := a.damage != nil || s.Reverted != nil || s.FatallyDamaged || s.MayBeDamaged ||
		!a.hasOwnWAL() && (s.Starts > 0 || s.Removed) || s.Removed && !s.Began
	// A run may start a member at the address of a removed one whose machine still runs.
	sameAddress := replaced == s || s.Removed && replaced.hasPeerURL(a.AdvertisePeerURLs[0])
	if replaced.Removed || lacksData && sameAddress {
		return
	}
	c.Failf("only a member with lost or damaged data is replaced",
		"%s requests the replacement of %s, whose data is intact", s.Name, replaced.Name)
}

// checkReplaced verifies a successful replacement: the old member is removed, and another member
// has or had its address.
func (c *Cluster) checkReplaced(old port.MemberID, urls []string) {
	isSuccessor := func(s *Replica) bool { return s.Peer.ID != old && slices.ContainsFunc(urls, s.hasPeerURL) }
	if !c.replicaOf(old).Removed || !slices.ContainsFunc(c.Replicas, isSuccessor) {
		c.Failf("a repaired member is a new one",
			"%s was reported as replaced by a new member at %v, but was not", c.NameOf(old), urls)
	}
}
