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
	// dismiss is called when a member is dismissed. The transport must then be updated.
	dismiss func(port.MemberID)

	list []*departure
}

// departure is a removed member that is not dismissed yet.
type departure struct {
	peer         port.Peer
	ticks        int
	proposedTerm uint64 // the term in which this member proposed the farewell, or 0
}

// NewDepartures returns the task that dismisses removed members. dismiss is called for each.
func NewDepartures(env *core.Env, p core.Proposer, dismiss func(port.MemberID)) *Departures {
	return &Departures{env: env, propose: p.ProposeInTerm, dismiss: dismiss}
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
	if dep := d.find(id); dep != nil {
		return dep.peer
	}
	return port.Peer{ID: id, Removed: true}
}

// Tick dismisses the members that are no longer needed, and proposes the pending farewells.
func (d *Departures) Tick(port.Instant) {
	if len(d.list) == 0 || d.env.Stopping() || d.env.Err() != nil {
		return
	}
	d.list = slices.DeleteFunc(d.list, func(dep *departure) bool {
		dep.ticks++
		over := dep.ticks > departureTicks && !d.farewellPending(dep)
		if over {
			d.dismiss(dep.peer.ID)
		}
		return over
	})
	for _, dep := range d.list {
		d.maybeProposeFarewell(dep)
	}
}

func (d *Departures) find(id port.MemberID) *departure {
	for _, dep := range d.list {
		if dep.peer.ID == id {
			return dep
		}
	}
	return nil
}

// farewellPending reports whether a member's farewell is not applied yet.
func (d *Departures) farewellPending(dep *departure) bool {
	return slices.ContainsFunc(d.env.Machine().Departing(), func(m statemachine.MemberInfo) bool {
		return port.MemberID(m.ID) == dep.peer.ID
	})
}

var markFarewellFailed = mark.Rare(
	"a leader's farewell to a removed member does not come into the log, or nobody knows")

// maybeProposeFarewell makes the leader propose a pending farewell, once per term unless it fails.
func (d *Departures) maybeProposeFarewell(dep *departure) {
	if !d.farewellPending(dep) || dep.proposedTerm == d.env.Term() ||
		!d.env.IsLeaderIn(d.env.Term()) || !d.env.AppliedOwnTerm() {
		return
	}
	dep.proposedTerm = d.env.Term()
	d.propose(statemachine.Farewell(uint64(dep.peer.ID)), func(_ core.Applied, err error) {
		if err != nil {
			markFarewellFailed.Hit()
			dep.proposedTerm = 0
		}
	})
}
