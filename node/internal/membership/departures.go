package membership

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// departureTicks is the minimum time for which a removed member stays connected. If it is dismissed
// before it applies its removal, it cannot report the outcome of its pending requests. On a busy
// machine, a few hundred milliseconds are not enough to apply it.
const departureTicks = 10

// maxDepartureBytes bounds the entries that a removed member is sent per tick.
const maxDepartureBytes = 4 << 20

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
//
// Raft stops replicating to a member as the leader applies its removal, perhaps before it has sent
// the commit index. The member would then forward writes until it is dismissed, and could not tell
// their outcome. So the leader sends it the log up to the removal.
type Departures struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	log   *raftlog.Log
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
	// index is a committed index that covers the removal. The member is assumed to have the
	// entries up to match.
	index, match uint64
}

// NewDepartures returns the task that dismisses removed members. dismiss is called for each.
func NewDepartures(
	env *core.Env, ports *Ports, log *raftlog.Log, p core.Proposer, dismiss func(port.MemberID),
) *Departures {
	return &Departures{env: env, ports: ports, log: log, propose: p.ProposeInTerm, dismiss: dismiss}
}

// Sync starts to track the departing members of the replicated state that are not tracked yet.
func (d *Departures) Sync() {
	for _, m := range d.env.Machine().Departing() {
		if id := port.MemberID(m.ID); id != d.env.ID() && d.find(id) == nil {
			applied, _ := d.env.Machine().Applied()
			dep := &departure{peer: port.Peer{ID: id, URLs: m.PeerURLs}, index: applied, match: applied}
			d.list = append(d.list, dep)
			d.replicate(dep)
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
		d.replicate(dep)
		d.maybeProposeFarewell(dep)
	}
}

var markRemovalReplicated = mark.Rare("a leader sends entries to a member that it has removed")

// replicate makes the leader send a removed member its next entries, and their commit index. A
// member that needs entries from the WAL gets none: it lags so far that it redirects its clients.
func (d *Departures) replicate(dep *departure) {
	if !d.env.IsLeaderIn(d.env.Term()) {
		return
	}
	entries := d.log.EntriesAfter(dep.match)
	logTerm, err := d.log.Storage().Term(dep.match)
	if err != nil || dep.match < dep.index &&
		(len(entries) == 0 || entries[0].GetIndex() != dep.match+1) {
		return
	}
	n := 0
	for bytes := 0; n < len(entries) && entries[n].GetIndex() <= dep.index; n++ {
		bytes += len(entries[n].GetData())
		if n > 0 && bytes > maxDepartureBytes {
			break
		}
	}
	markRemovalReplicated.HitIf(n > 0)
	msg := &raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(uint64(d.env.ID())),
		To:      new(uint64(dep.peer.ID)),
		Term:    new(d.env.Term()),
		Index:   &dep.match,
		LogTerm: &logTerm,
		Entries: entries[:n],
		Commit:  &dep.index,
	}
	d.ports.Network.Send(dep.peer.ID, wire.RaftClass(msg), wire.EncodeRaft(msg))
}

// TakeResponse handles a removed member's response to an append, and reports whether msg was one.
// Raft no longer knows that member.
func (d *Departures) TakeResponse(from port.MemberID, msg *raftpb.Message) bool {
	dep := d.find(from)
	if dep == nil || msg.GetType() != raftpb.MsgAppResp {
		return false
	}
	if msg.GetReject() {
		dep.match = d.lastUpToTerm(min(msg.GetRejectHint(), dep.index), msg.GetLogTerm())
	} else {
		dep.match = min(msg.GetIndex(), dep.index)
	}
	return true
}

// lastUpToTerm returns the last index, up to index, whose entry has no later term than term. As in
// Raft, it skips the entries that conflict with those of a member that has rejected an append.
func (d *Departures) lastUpToTerm(index, term uint64) uint64 {
	for ; index > 0; index-- {
		own, err := d.log.Storage().Term(index)
		if err != nil || own <= term {
			break
		}
	}
	return index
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
