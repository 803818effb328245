package membership

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// departureTicks is the minimum time for which a removed member stays connected. If it is dismissed
// before it applies its removal, it cannot report the outcome of its pending requests. On a busy
// machine, a few hundred milliseconds are not enough to apply it.
const departureTicks = 10

// Departures tracks recently removed members, and dismisses each once its vote is not needed.
//
// A member that does not know that a removal is committed still counts the removed member. Suppose
// one of four voters is removed and exits, and then the leader crashes. The two that remain are a
// quorum of three. But if neither knows of the removal, they need three votes of four.
//
// So after it applies a removal, the leader proposes one more entry, the farewell. A member that
// persists the farewell also persists a commit index that covers the removal. Once the farewell is
// committed, a quorum of the remaining members knows of the removal, and intersects every quorum.
//
// The replicated state lists the members whose farewell is pending. The transport stays connected
// to them, for departureTicks at least, so that they learn that their removal is committed. After
// that, the transport tells them that they are removed.
type Departures struct {
	core.NopTask
	env *core.Env
	// propose is core.Proposer.ProposeInTerm.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))
	// gone is called when a member is dismissed. The transport must then be updated.
	gone func(port.MemberID)

	list []*departure
}

// departure is a removed member that is not dismissed yet.
type departure struct {
	peer  port.Peer
	ticks int
	asked uint64 // the term in which this member proposed the farewell, or 0
}

// NewDepartures returns the task that dismisses removed members. gone is called for each.
func NewDepartures(c *core.Env, p core.Proposer, gone func(port.MemberID)) *Departures {
	return &Departures{env: c, propose: p.ProposeInTerm, gone: gone}
}

// Sync starts to track the departing members of the replicated state that are not tracked yet.
func (d *Departures) Sync() {
	for _, m := range d.env.Machine().Departing() {
		if id := port.MemberID(m.ID); id != d.env.ID() && d.find(id) == nil {
			d.list = append(d.list, &departure{peer: port.Peer{ID: id, URLs: m.PeerURLs}})
		}
	}
}

// Peer describes a removed member for the transport. It is an ordinary peer until it is dismissed.
func (d *Departures) Peer(id port.MemberID) port.Peer {
	if one := d.find(id); one != nil {
		return one.peer
	}
	return port.Peer{ID: id, Removed: true}
}

// Tick dismisses the members that are no longer needed, and proposes the pending farewells.
func (d *Departures) Tick(port.Instant) {
	if len(d.list) == 0 || d.env.Stopping() || d.env.Err() != nil {
		return
	}
	d.list = slices.DeleteFunc(d.list, func(one *departure) bool {
		one.ticks++
		over := one.ticks > departureTicks && !d.open(one)
		if over {
			d.gone(one.peer.ID)
		}
		return over
	})
	for _, one := range d.list {
		d.bid(one)
	}
}

func (d *Departures) find(id port.MemberID) *departure {
	for _, one := range d.list {
		if one.peer.ID == id {
			return one
		}
	}
	return nil
}

// open reports whether a member's farewell is not applied yet.
func (d *Departures) open(one *departure) bool {
	return slices.ContainsFunc(d.env.Machine().Departing(), func(m statemachine.MemberInfo) bool {
		return port.MemberID(m.ID) == one.peer.ID
	})
}

var markFarewellFailed = mark.Rare(
	"a leader's farewell to a removed member does not come into the log, or nobody knows")

// bid makes the leader propose a pending farewell, unless it has done so in this term.
func (d *Departures) bid(one *departure) {
	if !d.open(one) || one.asked == d.env.Term() ||
		!d.env.IsLeaderIn(d.env.Term()) || !d.env.AppliedOwnTerm() {
		return
	}
	one.asked = d.env.Term()
	d.propose(statemachine.Farewell(uint64(one.peer.ID)), func(_ core.Applied, err error) {
		if err != nil {
			markFarewellFailed.Hit()
			one.asked = 0
		}
	})
}
