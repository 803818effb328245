package membership

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// ErrBootstrapped halts a member whose data directory is empty although a peer knows the member.
// Its data is lost or misplaced. It has forgotten its votes and acknowledgements, so it must not
// participate as if it were new.
var ErrBootstrapped = errors.New("has already been bootstrapped")

// newbornWarnTimeouts is the number of election timeouts after which a waiting member logs its
// first warning. It warns again each time its wait has doubled.
const newbornWarnTimeouts = 5

// Bootstrap drives an uninitialized member: one that starts with an empty data directory in a
// cluster of several, as an initial member or after it was added. The member cannot know whether it
// is new or has lost its data. So it writes no entries and ignores Raft messages until its log is
// initialized (see "A member with an empty disk" in node/members.md). It probes its peers at each
// tick, until one of these happens:
//
//   - A peer knows the member. It exits with ErrBootstrapped.
//   - So many peers have seen no election that there cannot have been a leader. An initial member
//     then bootstraps the cluster with them. An added member never does.
//   - The leader admits the member, or the other voter does in a cluster of two.
type Bootstrap struct {
	env    *core.Env
	ports  *Ports
	writer *raftlog.Log
	// alive is called once the log is initialized.
	alive func(incarnation uint64)

	// told holds each peer's latest response to a probe of this run.
	told map[port.MemberID]heardAnswer
	// written is set once a peer has reported entries beyond the bootstrap entries. From then on
	// this member must be admitted.
	written bool
	// enough is since when a quorum, including this member, has allowed a bootstrap. It is zero if
	// none does.
	enough port.Instant
	// asked is set once the first probes are sent.
	asked bool
	// ticks counts the ticks since the member was opened.
	ticks int
	// deciding is set once the first WAL write is queued.
	deciding bool
}

// heardAnswer is a probe response and the time of its arrival.
type heardAnswer struct {
	ProbeResp
	at port.Instant
}

// NewBootstrap returns the driver of an uninitialized member. It sends its first probes at the end
// of the first turn, and calls alive once the log is initialized.
func NewBootstrap(
	c *core.Env, ports *Ports, w *raftlog.Log, alive func(incarnation uint64),
) *Bootstrap {
	n := &Bootstrap{
		env:    c,
		ports:  ports,
		writer: w,
		alive:  alive,
		told:   make(map[port.MemberID]heardAnswer),
	}
	n.env.Log(port.Info, "the data directory is empty: asking peers whether the cluster is "+
		"already bootstrapped", "members", len(core.InitialPeers(n.env.Config())))
	return n
}

// EndTurn ends a turn of an uninitialized member, in place of the usual steps.
func (n *Bootstrap) EndTurn() {
	if !n.asked {
		n.asked = true
		n.askAll()
	}
	n.decide()
	n.writer.Flush()
}

// Tick probes all peers again, and warns if the wait is long.
func (n *Bootstrap) Tick() {
	n.ticks++
	if n.deciding {
		return
	}
	n.askAll()
	every := newbornWarnTimeouts * n.env.Config().ElectionTicks
	if n.ticks%every == 0 && core.IsPowerOfTwo(n.ticks/every) {
		waiting := "the data directory is empty, and it is not clear yet whether this " +
			"member is new: waiting " + n.awaitedAnswer()
		n.env.Log(port.Warn, waiting,
			"answers", len(n.told), "members", len(core.InitialPeers(n.env.Config())))
	}
}

// HeardFrom probes a peer that has just sent a message, as it is up. The peer need not be among the
// configured ones.
func (n *Bootstrap) HeardFrom(other port.MemberID) {
	if _, told := n.told[other]; !told && !n.deciding {
		n.ask(other)
	}
}

var markNewbornLate = mark.New(
	"an answer comes to a newborn that has decided, or to a question of its former run")

// ReceiveProbeResp handles a peer's response to a probe.
func (n *Bootstrap) ReceiveProbeResp(from port.MemberID, payload []byte) error {
	a, err := DecodeProbeResp(payload)
	if err != nil {
		return err
	}
	if n.deciding || a.Life != n.env.Config().Life {
		markNewbornLate.Hit()
		return nil // late, or meant for an earlier run
	}
	switch {
	case a.knows:
		n.refuse(from)
		return nil
	case a.AdmittedAt != 0:
		n.env.Log(port.Info, "the cluster is already bootstrapped, and has not seen this member "+
			"before: joining it", "leader", from, "term", a.Term, "entry", a.AdmittedAt)
		n.begin(a.Term, a.AdmittedAt)
		return nil
	}
	if _, told := n.told[from]; !told && a.Bootstrapped {
		n.env.Log(port.Info, "the cluster is already bootstrapped: waiting for its leader",
			"told-by", from)
	}
	n.told[from] = heardAnswer{a, n.env.Now()}
	n.written = n.written || a.Bootstrapped
	return nil
}

// awaitedAnswer describes what the member waits for, for the warning.
func (n *Bootstrap) awaitedAnswer() string {
	if n.written || n.joins() {
		return "for the leader of the existing cluster to admit it; check that the cluster has " +
			"quorum"
	}
	return "for more peers to respond; check that they are running and reachable"
}

// joins reports whether this member was added to an existing cluster.
func (n *Bootstrap) joins() bool { return len(n.env.Config().Bootstrap) == 0 }

// askAll probes the configured peers, and all others that have responded. An added member has
// configured peers at its first start only.
func (n *Bootstrap) askAll() {
	for _, p := range core.SortedPeers(core.InitialPeers(n.env.Config())) {
		n.ask(p.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(n.told)) {
		matches := func(p core.Peer) bool { return p.ID == id }
		if !slices.ContainsFunc(core.InitialPeers(n.env.Config()), matches) {
			n.ask(id) // it may be the leader by now
		}
	}
}

func (n *Bootstrap) ask(id port.MemberID) {
	if id != n.env.ID() {
		n.ports.Network.Send(id, port.Urgent, Probe{Life: n.env.Config().Life}.Encode())
	}
}

// refuse halts this member, whose data is lost. by is the peer that knows it.
func (n *Bootstrap) refuse(by port.MemberID) {
	self := uint64(n.env.ID())
	n.env.Halt(fmt.Errorf("member %x %w: its data directory is empty, but member %x knows it as "+
		"an existing member of cluster %x. Put its data directory back (check the mount, "+
		"--data-dir and --wal-dir) and restart it. If the data is lost, start it with "+
		"--repair-from-peers, or replace it manually: `detcdctl member remove %x`, then "+
		"`detcdctl member add NAME --learner --peer-urls=URL`, start it with an empty data "+
		"directory and --initial-cluster-state=existing, and `detcdctl member promote ID` "+
		"(see docs/disaster-recovery.md#replace-a-member)",
		self, ErrBootstrapped, uint64(by), n.env.Config().ClusterID, self))
}

var (
	markElectionsBefore = mark.Rare(
		"a newborn does not found the cluster, since a leader may have been elected")
	markFoundedWithout = mark.Rare("a newborn founds the cluster though not all have answered")
)

// decide bootstraps the cluster if the responses show that it cannot have had a leader.
func (n *Bootstrap) decide() {
	if n.deciding || n.written || n.env.Stopping() || n.joins() {
		return
	}
	size := len(n.env.Config().Bootstrap)
	majority := size/2 + 1
	// Both counts include this member.
	answered := 1
	untouched := 1 // members that have seen no election
	term := uint64(core.FirstTerm)
	for _, a := range n.env.Config().Bootstrap {
		told, ok := n.told[a.ID]
		term = max(term, told.Term)
		// A peer that has gone silent may have regained its data since it responded.
		if !ok || n.env.Now().Sub(told.at) >= n.env.ElectionTimeout() {
			continue
		}
		answered++
		if told.Term <= core.FirstTerm {
			untouched++
		}
	}
	// The members that have seen an election, plus the silent ones, must not form a quorum.
	if answered < majority || untouched <= size-majority {
		markElectionsBefore.HitIf(answered >= majority)
		n.enough = 0
		return
	}
	if n.enough == 0 {
		n.enough = n.env.Now()
	}
	// Wait for the rest. A member that misses the bootstrap must be admitted, which takes longer.
	if answered < size && n.env.Now().Sub(n.enough) < n.env.ElectionTimeout() {
		return
	}
	markFoundedWithout.HitIf(answered < size)
	n.env.Log(port.Info, "no peer knows of an existing cluster: bootstrapping a new one",
		"answers", answered, "members", size)
	n.begin(term, 0)
}

var markVoteForgotten = mark.Rare(
	"a newborn begins in a term in which its former life may have voted")

// begin writes the bootstrap entries, and a hard state in which this member cannot vote again in
// term. An added member writes no entries: the leader sends all of them. vouched is the index of
// the admission entry, or 0 if this member bootstraps the cluster. Afterwards the member behaves
// like one that has restarted with a short log.
func (n *Bootstrap) begin(term, vouched uint64) {
	n.deciding = true
	entries, err := foundingEntries(n.env.Config().Bootstrap)
	if err != nil {
		n.env.Halt(err)
		return
	}
	hs := &raftpb.HardState{Term: &term, Vote: new(uint64), Commit: new(uint64(len(entries)))}
	if term > core.FirstTerm {
		markVoteForgotten.Hit()
		hs.Vote = new(uint64(n.env.ID()))
	}
	// Choose an incarnation that no forgotten run of this member can have reached, so that its
	// requests in flight are not mistaken for those of this run.
	var incarnation uint64
	if vouched > n.env.Incarnation() {
		incarnation = vouched
	}
	n.writer.Bootstrap(hs, entries, incarnation, func() {
		n.alive(max(incarnation, n.env.Incarnation()))
	})
}

// BootstrapPeers returns the initial members sorted by id, so that all logs begin alike. It encodes
// them in the oldest format version, as other initial members may run an older build.
func BootstrapPeers(members []core.Peer) []raft.Peer {
	peers := make([]raft.Peer, 0, len(members))
	for _, p := range core.SortedPeers(members) {
		e := statemachine.Envelope{Change: &statemachine.MemberChange{
			Kind:   statemachine.AddVoter,
			Member: statemachine.MemberInfo{ID: uint64(p.ID), Name: p.Name, PeerURLs: p.PeerURLs},
		}}
		peers = append(peers, raft.Peer{ID: uint64(p.ID), Context: e.Encode(format.Oldest)})
	}
	return peers
}

// foundingEntries returns the first entries of the log, which add the initial members. They are
// identical on all initial members.
func foundingEntries(members []core.Peer) ([]*raftpb.Entry, error) {
	peers := BootstrapPeers(members)
	entries := make([]*raftpb.Entry, len(peers))
	for i, p := range peers {
		data, err := proto.Marshal(&raftpb.ConfChange{
			Type:    raftpb.ConfChangeAddNode.Enum(),
			NodeId:  new(p.ID),
			Context: p.Context,
		})
		if err != nil {
			return nil, fmt.Errorf("encode initial member %x: %w", p.ID, err)
		}
		entries[i] = &raftpb.Entry{
			Type:  raftpb.EntryConfChange.Enum(),
			Term:  new(uint64(core.FirstTerm)),
			Index: new(uint64(i + 1)),
			Data:  data,
		}
	}
	return entries, nil
}
