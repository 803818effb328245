package membership

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Departures are the members that were removed a moment ago. They are told of it, and go, when they
// are needed no more.
//
// A removed member's vote may be needed for as long as others do not know that the removal is
// committed: to them it is still a member. Say that one of four is removed. If it goes, and the
// leader dies, two are left. They would be enough as two of three. But if neither knows of the
// removal, they need three of four.
//
// So a leader that has applied a removal proposes one more entry, a farewell. Whoever has that entry
// on its disk has written with it that the removal is committed. Once the farewell is committed, a
// majority of those who are left knows, and one of them is in every majority.
//
// The state says who has had no farewell yet. The network keeps its connections to these, and for
// some ticks at least, so that they get the word that their removal is committed. After that the
// network tells them that they are removed.
type Departures struct {
	env *core.Env
	core.NopTask
	// propose is proposals.ProposeInTerm: an entry of the present term, or none.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))
	gone    func(port.MemberID) // nothing is heard of it any more, and the network is to be told

	list []*departure
}

// NewDepartures returns the task that releases removed members. gone is called for each.
func NewDepartures(c *core.Env, p core.Proposer, gone func(port.MemberID)) *Departures {
	return &Departures{env: c, propose: p.ProposeInTerm, gone: gone}
}

type departure struct {
	peer  port.Peer
	ticks int
	asked uint64 // the term in which this leader has proposed the farewell; 0: it has not
}

// departureTicks is for how long a removed member is kept up with at least. One that is told of its
// removal before it has applied it can't say what came of the requests that wait in it. On a busy
// machine some hundred milliseconds are not enough for that.
const departureTicks = 10

// Sync takes in the departures that the state has and the list lacks.
func (d *Departures) Sync() {
	for _, m := range d.env.Machine().Departing() {
		if id := port.MemberID(m.ID); id != d.env.ID() && d.find(id) == nil {
			d.list = append(d.list, &departure{peer: port.Peer{ID: id, URLs: m.PeerURLs}})
		}
	}
}

// open says whether a member has had no farewell yet.
func (d *Departures) open(one *departure) bool {
	return slices.ContainsFunc(d.env.Machine().Departing(), func(m statemachine.MemberInfo) bool {
		return port.MemberID(m.ID) == one.peer.ID
	})
}

// Peer is what the network is to know of a removed member.
func (d *Departures) Peer(id port.MemberID) port.Peer {
	if one := d.find(id); one != nil {
		return one.peer
	}
	return port.Peer{ID: id, Removed: true}
}

func (d *Departures) find(id port.MemberID) *departure {
	for _, one := range d.list {
		if one.peer.ID == id {
			return one
		}
	}
	return nil
}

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

var markFarewellFailed = mark.Rare("a leader's farewell to a removed member does not come into the log, or nobody knows")

// bid has the leader bid a removed member farewell.
func (d *Departures) bid(one *departure) {
	if !d.open(one) || one.asked == d.env.Term() || !d.env.IsLeaderIn(d.env.Term()) || !d.env.AppliedOwnTerm() {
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
