package membership

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// departureTicks is the minimum time for which a removed member stays connected. If it is dismissed
// before it applies its removal, it cannot report the outcome of its pending requests. On a busy
// machine, a few hundred milliseconds are not enough to apply it.
const departureTicks = 10

// maxDepartureBytes bounds the entries that are kept for a removed member.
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
// that, the transport dismisses them.
//
// Raft stops replicating to a member as the leader applies its removal, perhaps before it has sent
// the commit index. The member would then forward writes until it is dismissed, and would not learn
// their outcome. So the leader sends it the log up to the removal.
type Departures struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	log   *raftlog.Log
	// propose is core.Proposer.ProposeInTerm.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))
	// forward is core.Proposer.Propose.
	forward func(rank core.Priority, request *pb.InternalRaftRequest, done func(core.Applied, error))
	// dismiss is called when a member is dismissed. The transport must then be updated.
	dismiss func(port.MemberID)

	list []*departure
}

// departure is a removed member that is not dismissed yet.
type departure struct {
	peer         port.Peer
	ticks        int
	forgettable  bool   // it began in a format whose snapshots omit it
	proposedTerm uint64 // the term in which this member proposed the farewell, or 0
	// index is a committed index that covers the removal. The member is assumed to have the
	// entries up to match.
	index, match uint64
	// tail is the end of the log up to index, which a snapshot would drop from memory. It follows
	// the entry at base, whose term is baseTerm.
	tail           []*raftpb.Entry
	base, baseTerm uint64
}

// keepTail copies the last entries up to dep.index that are in memory.
func (d *Departures) keepTail(dep *departure) {
	entries := d.log.EntriesAfter(0)
	end := len(entries)
	for end > 0 && entries[end-1].GetIndex() > dep.index {
		end--
	}
	start := end
	for bytes := 0; start > 0 && bytes < maxDepartureBytes; start-- {
		bytes += len(entries[start-1].GetData())
	}
	dep.tail = slices.Clone(entries[start:end])
	dep.base = dep.index - uint64(len(dep.tail))
	dep.baseTerm, _ = d.log.Storage().Term(dep.base) // 0 matches no entry
}

// term returns the term of an entry from base to index.
func (dep *departure) term(index uint64) uint64 {
	if index == dep.base {
		return dep.baseTerm
	}
	return dep.tail[index-dep.base-1].GetTerm()
}

// NewDepartures returns the task that dismisses removed members. dismiss is called for each.
func NewDepartures(
	env *core.Env, ports *Ports, log *raftlog.Log, p core.Proposer, dismiss func(port.MemberID),
) *Departures {
	return &Departures{
		env: env, ports: ports, log: log, propose: p.ProposeInTerm, forward: p.Propose, dismiss: dismiss,
	}
}

// Sync starts to track the departing members of the replicated state that are not tracked yet.
func (d *Departures) Sync() {
	for _, m := range d.env.Machine().Departing() {
		if id := port.MemberID(m.ID); id != d.env.ID() && d.find(id) == nil {
			applied, _ := d.env.Machine().Applied()
			last, _ := d.log.Storage().LastIndex() // later entries may be applied, but no removal
			index := min(applied, last)
			dep := &departure{peer: port.Peer{ID: id, URLs: m.PeerURLs}, index: index, match: index}
			dep.forgettable = d.env.Machine().Format() < format.Departures
			d.list = append(d.list, dep)
			d.keepTail(dep)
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
		expired := dep.ticks > departureTicks && !d.departureDonePending(dep)
		if expired {
			d.dismiss(dep.peer.ID)
		}
		return expired
	})
	for _, dep := range d.list {
		d.replicate(dep)
		d.maybeProposeDepartureDone(dep)
	}
}

var markRemovalReplicated = mark.Rare("a leader sends entries to a member that it has removed")

// replicate makes the leader send a removed member the entries that it lacks, and their commit
// index. One that needs more than the tail gets none: it lags so far that it redirects its clients.
func (d *Departures) replicate(dep *departure) {
	if !d.env.IsLeaderIn(d.env.Term()) || dep.match < dep.base {
		return
	}
	entries := dep.tail[dep.match-dep.base:]
	markRemovalReplicated.HitIf(len(entries) > 0)
	msg := &raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(uint64(d.env.ID())),
		To:      new(uint64(dep.peer.ID)),
		Term:    new(d.env.Term()),
		Index:   &dep.match,
		LogTerm: new(dep.term(dep.match)),
		Entries: entries,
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
		dep.match = dep.lastUpToTerm(min(msg.GetRejectHint(), dep.index), msg.GetLogTerm())
	} else {
		dep.match = min(msg.GetIndex(), dep.index)
	}
	return true
}

// lastUpToTerm returns the last index, up to index, whose entry has no later term than term. As in
// Raft, it skips the entries that conflict with those of a member that has rejected an append.
func (dep *departure) lastUpToTerm(index, term uint64) uint64 {
	for index > dep.base && dep.term(index) > term {
		index--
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

// departureDonePending reports whether a member's farewell is not applied yet.
func (d *Departures) departureDonePending(dep *departure) bool {
	return slices.ContainsFunc(d.env.Machine().Departing(), func(m logentry.MemberInfo) bool {
		return port.MemberID(m.ID) == dep.peer.ID
	})
}

var markDepartureDoneFailed = mark.Rare(
	"a leader's farewell entry for a removed member fails, or its outcome is unknown")

// forgottenTimeouts is for how many election timeouts a follower leaves a farewell to its leader.
// Before format.Departures, a leader that has loaded a snapshot does not know that one is pending.
const forgottenTimeouts = 30

// maybeProposeDepartureDone proposes a pending farewell, once per term unless it fails.
func (d *Departures) maybeProposeDepartureDone(dep *departure) {
	leads := d.env.IsLeaderIn(d.env.Term())
	forgotten := dep.forgettable && d.env.Leader() != 0 &&
		dep.ticks > forgottenTimeouts*d.env.Config().ElectionTicks
	if !d.departureDonePending(dep) || dep.proposedTerm == d.env.Term() ||
		!d.env.AppliedOwnTerm() ||
		!leads && !forgotten {
		return
	}
	dep.proposedTerm = d.env.Term()
	departureDone := statemachine.DepartureDone(uint64(dep.peer.ID))
	done := func(_ core.Applied, err error) {
		if err != nil {
			markDepartureDoneFailed.Hit()
			dep.proposedTerm = 0
		}
	}
	if leads {
		d.propose(departureDone, done)
		return
	}
	statemachine.MemberCaller.Sign(departureDone)
	d.forward(core.InternalPriority, departureDone, done)
}
