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

// warnTimeouts is the number of election timeouts after which a waiting member logs its
// first warning. It warns again each time its wait has doubled.
const warnTimeouts = 5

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
	env   *core.Env
	ports *Ports
	log   *raftlog.Log
	// initialized is called once the log is initialized.
	initialized func(incarnation uint64)

	// responses holds each peer's latest response to a probe of this run.
	responses map[port.MemberID]timedProbeResp
	// clusterExists is set once a peer has reported entries beyond the bootstrap entries. From then
	// on this member must be admitted.
	clusterExists bool
	// quorumSince is when a quorum, including this member, began to allow a bootstrap. It is
	// zero if none does.
	quorumSince port.Instant
	// probed is set once the first probes are sent.
	probed bool
	// ticks counts the ticks since the member was opened.
	ticks int
	// initializing is set once the first WAL write is queued.
	initializing bool
}

// timedProbeResp is a probe response and the time of its arrival.
type timedProbeResp struct {
	ProbeResp
	at port.Instant
}

// NewBootstrap returns the driver of an uninitialized member. It sends its first probes at the end
// of the first turn, and calls initialized once the log is initialized.
func NewBootstrap(
	env *core.Env, ports *Ports, log *raftlog.Log, initialized func(incarnation uint64),
) *Bootstrap {
	b := &Bootstrap{
		env:         env,
		ports:       ports,
		log:         log,
		initialized: initialized,
		responses:   make(map[port.MemberID]timedProbeResp),
	}
	b.env.Log(port.Info, "the data directory is empty: asking peers whether the cluster is "+
		"already bootstrapped", "members", len(core.InitialPeers(b.env.Config())))
	return b
}

// EndTurn ends a turn of an uninitialized member, in place of the usual steps.
func (b *Bootstrap) EndTurn() {
	if !b.probed {
		b.probed = true
		b.probeAll()
	}
	b.maybeBootstrap()
	b.log.Flush()
}

// Tick probes all peers again, and warns if the wait is long.
func (b *Bootstrap) Tick() {
	b.ticks++
	if b.initializing {
		return
	}
	b.probeAll()
	every := warnTimeouts * b.env.Config().ElectionTicks
	if b.ticks%every == 0 && core.IsPowerOfTwo(b.ticks/every) {
		waiting := "the data directory is empty, and it is not clear yet whether this " +
			"member is new: waiting " + b.waitReason()
		b.env.Log(port.Warn, waiting,
			"answers", len(b.responses), "members", len(core.InitialPeers(b.env.Config())))
	}
}

// HeardFrom probes a peer that has just sent a message, as it is up. The peer need not be among the
// configured ones.
func (b *Bootstrap) HeardFrom(from port.MemberID) {
	if _, ok := b.responses[from]; !ok && !b.initializing {
		b.probe(from)
	}
}

var markStaleProbeResp = mark.New(
	"an answer comes to a newborn that has decided, or to a question of its former run")

// ReceiveProbeResp handles a peer's response to a probe.
func (b *Bootstrap) ReceiveProbeResp(from port.MemberID, payload []byte) error {
	resp, err := DecodeProbeResp(payload)
	if err != nil {
		return err
	}
	if b.initializing || resp.Life != b.env.Config().Life {
		markStaleProbeResp.Hit()
		return nil // late, or meant for an earlier run
	}
	switch {
	case resp.Known:
		b.halt(from)
		return nil
	case resp.AdmittedAt != 0:
		b.env.Log(port.Info, "the cluster is already bootstrapped, and has not seen this member "+
			"before: joining it", "leader", from, "term", resp.Term, "entry", resp.AdmittedAt)
		b.initLog(resp.Term, resp.AdmittedAt)
		return nil
	}
	if _, ok := b.responses[from]; !ok && resp.Bootstrapped {
		b.env.Log(port.Info, "the cluster is already bootstrapped: waiting for its leader",
			"told-by", from)
	}
	b.responses[from] = timedProbeResp{resp, b.env.Now()}
	b.clusterExists = b.clusterExists || resp.Bootstrapped
	return nil
}

// waitReason describes what the member waits for, for the warning.
func (b *Bootstrap) waitReason() string {
	if b.clusterExists || b.joins() {
		return "for the leader of the existing cluster to admit it; check that the cluster has " +
			"quorum"
	}
	return "for more peers to respond; check that they are running and reachable"
}

// joins reports whether this member was added to an existing cluster.
func (b *Bootstrap) joins() bool { return len(b.env.Config().Bootstrap) == 0 }

// probeAll probes the configured peers, and all others that have responded. An added member has
// configured peers at its first start only.
func (b *Bootstrap) probeAll() {
	for _, p := range core.SortedPeers(core.InitialPeers(b.env.Config())) {
		b.probe(p.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(b.responses)) {
		matches := func(p core.Peer) bool { return p.ID == id }
		if !slices.ContainsFunc(core.InitialPeers(b.env.Config()), matches) {
			b.probe(id) // it may be the leader by now
		}
	}
}

func (b *Bootstrap) probe(id port.MemberID) {
	if id != b.env.ID() {
		b.ports.Network.Send(id, port.Urgent, Probe{Life: b.env.Config().Life}.Encode())
	}
}

// halt halts this member, whose data is lost. by is the peer that knows it.
func (b *Bootstrap) halt(by port.MemberID) {
	self := uint64(b.env.ID())
	b.env.Halt(fmt.Errorf("member %x %w: its data directory is empty, but member %x knows it as "+
		"an existing member of cluster %x. Put its data directory back (check the mount, "+
		"--data-dir and --wal-dir) and restart it. If the data is lost, start it with "+
		"--repair-from-peers, or replace it manually: `detcdctl member remove %x`, then "+
		"`detcdctl member add NAME --learner --peer-urls=URL`, start it with an empty data "+
		"directory and --initial-cluster-state=existing, and `detcdctl member promote ID` "+
		"(see docs/disaster-recovery.md#replace-a-member)",
		self, ErrBootstrapped, uint64(by), b.env.Config().ClusterID, self))
}

var (
	markPossibleLeader = mark.Rare(
		"a newborn does not found the cluster, since a leader may have been elected")
	markPartialBootstrap = mark.Rare("a newborn founds the cluster though not all have answered")
)

// maybeBootstrap bootstraps the cluster if the responses show that it cannot have had a leader.
func (b *Bootstrap) maybeBootstrap() {
	if b.initializing || b.clusterExists || b.env.Stopping() || b.joins() {
		return
	}
	size := len(b.env.Config().Bootstrap)
	majority := size/2 + 1
	// Both counts include this member.
	responded := 1
	noElection := 1 // members that have seen no election
	term := uint64(core.FirstTerm)
	for _, p := range b.env.Config().Bootstrap {
		resp, ok := b.responses[p.ID]
		term = max(term, resp.Term)
		// A peer that has gone silent may have regained its data since it responded.
		if !ok || b.env.Now().Sub(resp.at) >= b.env.ElectionTimeout() {
			continue
		}
		responded++
		if resp.Term <= core.FirstTerm {
			noElection++
		}
	}
	// The members that have seen an election, plus the silent ones, must not form a quorum.
	if responded < majority || noElection <= size-majority {
		markPossibleLeader.HitIf(responded >= majority)
		b.quorumSince = 0
		return
	}
	if b.quorumSince == 0 {
		b.quorumSince = b.env.Now()
	}
	// Wait for the rest. A member that misses the bootstrap must be admitted, which takes longer.
	if responded < size && b.env.Now().Sub(b.quorumSince) < b.env.ElectionTimeout() {
		return
	}
	markPartialBootstrap.HitIf(responded < size)
	b.env.Log(port.Info, "no peer knows of an existing cluster: bootstrapping a new one",
		"answers", responded, "members", size)
	b.initLog(term, 0)
}

var markVoteForgotten = mark.Rare(
	"a newborn begins in a term in which its former life may have voted")

// initLog writes the bootstrap entries, and a hard state in which this member cannot vote again in
// term. An added member writes no entries: the leader sends all of them. admittedAt is the index of
// the admission entry, or 0 if this member bootstraps the cluster. Afterwards the member behaves
// like one that has restarted with a short log.
func (b *Bootstrap) initLog(term, admittedAt uint64) {
	b.initializing = true
	entries, err := bootstrapEntries(b.env.Config().Bootstrap)
	if err != nil {
		b.env.Halt(err)
		return
	}
	hs := &raftpb.HardState{Term: &term, Vote: new(uint64), Commit: new(uint64(len(entries)))}
	if term > core.FirstTerm {
		markVoteForgotten.Hit()
		hs.Vote = new(uint64(b.env.ID()))
	}
	// Choose an incarnation that no forgotten run of this member can have reached, so that its
	// requests in flight are not mistaken for those of this run.
	var incarnation uint64
	if admittedAt > b.env.Incarnation() {
		incarnation = admittedAt
	}
	b.log.Bootstrap(hs, entries, incarnation, func() {
		b.initialized(max(incarnation, b.env.Incarnation()))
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

// bootstrapEntries returns the first entries of the log, which add the initial members. They are
// identical on all initial members.
func bootstrapEntries(members []core.Peer) ([]*raftpb.Entry, error) {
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
