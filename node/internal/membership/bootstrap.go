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

// ErrBootstrapped is what a founding member fails with whose disk is empty though another member knows it: its data was lost, or is elsewhere.
// It has acknowledged writes and given votes that it can't remember, so it must not take part as if it were new.
var ErrBootstrapped = errors.New("has already been bootstrapped")

// Bootstrap is a member of a cluster of several that found its disk empty: a founding one, or one that was added later and joins. It can't know whether it starts for the first time, or has
// lost what it once promised. So it has no part in the cluster, writes no entry and answers nothing of raft's, until it is decided how its log
// begins (members.md, "A member with an empty disk"). It asks all other members that it was told of, again and again, and
//
//   - ends where one of them knows it;
//   - founds the cluster with the others where so many never heard of an election that there can't have been a leader (one that joins never does);
//   - else goes on where a leader vouches for it, or the one other voter of a cluster of two.
type Bootstrap struct {
	env    *core.Env
	ports  *Ports
	writer *raftlog.Log
	// alive is called when the log has begun: this member is no newborn any more.
	alive func(incarnation uint64)
	// told is the newest answer of each other founding member to a question of this run.
	told map[port.MemberID]heardAnswer
	// written: somebody has told of entries beyond those that found the cluster. Once that is so, only a leader can let this member in.
	written bool
	// enough is since when a majority, this member included, allows to found the cluster; zero: it does not.
	enough port.Instant
	// asked: the first questions are out. ticks counts those since the member was opened.
	asked bool
	ticks int
	// deciding: the beginning of the log is being written.
	deciding bool
}

// heardAnswer is an answer, and when it came.
type heardAnswer struct {
	ProbeResp
	at port.Instant
}

// newbornWarnTimeouts is after how many election timeouts a newborn first says what it waits for; it says so again after twice that time, and so on.
const newbornWarnTimeouts = 5

// NewBootstrap makes a newborn. It begins to ask at the end of its first turn.
func NewBootstrap(c *core.Env, ports *Ports, w *raftlog.Log, alive func(incarnation uint64)) *Bootstrap {
	n := &Bootstrap{env: c, ports: ports, writer: w, alive: alive, told: make(map[port.MemberID]heardAnswer)}
	n.env.Log(port.Info, "the data directory is empty: asking peers whether the cluster is already "+
		"bootstrapped", "members", len(core.InitialPeers(n.env.Config())))
	return n
}

// EndTurn is the end of a newborn's turn.
func (n *Bootstrap) EndTurn() {
	if !n.asked {
		n.asked = true
		n.askAll()
	}
	n.decide()
	n.writer.Flush()
}

// Tick asks again.
func (n *Bootstrap) Tick() {
	n.ticks++
	if n.deciding {
		return
	}
	n.askAll()
	if every := newbornWarnTimeouts * n.env.Config().ElectionTicks; n.ticks%every == 0 && core.IsPowerOfTwo(n.ticks/every) {
		waiting := "the data directory is empty, and it is not clear yet whether this " +
			"member is new: waiting " + n.awaitedAnswer()
		n.env.Log(port.Warn, waiting, "answers", len(n.told), "members", len(core.InitialPeers(n.env.Config())))
	}
}

// awaitedAnswer says what a newborn waits for.
func (n *Bootstrap) awaitedAnswer() string {
	if n.written || n.joins() {
		return "for the leader of the existing cluster to admit it; check that the cluster has " +
			"quorum"
	}
	return "for more peers to respond; check that they are running and reachable"
}

// joins says whether this member was added to a cluster that others have founded.
func (n *Bootstrap) joins() bool { return len(n.env.Config().Bootstrap) == 0 }

// askAll asks all other members that this one was told of, or has heard of. One that joins is told of them at its first start only.
func (n *Bootstrap) askAll() {
	for _, p := range core.SortedPeers(core.InitialPeers(n.env.Config())) {
		n.ask(p.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(n.told)) { // it may lead by now
		if !slices.ContainsFunc(core.InitialPeers(n.env.Config()), func(p core.Peer) bool { return p.ID == id }) {
			n.ask(id)
		}
	}
}

func (n *Bootstrap) ask(id port.MemberID) {
	if id != n.env.ID() {
		n.ports.Network.Send(id, port.Urgent, Probe{Life: n.env.Config().Life}.Encode())
	}
}

// HeardFrom asks a member that was just heard of: it is there to answer. It may be one that this member was not told of.
func (n *Bootstrap) HeardFrom(other port.MemberID) {
	if _, told := n.told[other]; !told && !n.deciding {
		n.ask(other)
	}
}

var markNewbornLate = mark.New("an answer comes to a newborn that has decided, or to a question of its former run")

// ReceiveProbeResp takes what another founding member says.
func (n *Bootstrap) ReceiveProbeResp(from port.MemberID, payload []byte) error {
	a, err := DecodeProbeResp(payload)
	if err != nil {
		return err
	}
	if n.deciding || a.Life != n.env.Config().Life {
		markNewbornLate.Hit()
		return nil // late, or to a question of an earlier run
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
	n.told[from], n.written = heardAnswer{a, n.env.Now()}, n.written || a.Bootstrapped
	return nil
}

// refuse ends a member whose data was lost.
func (n *Bootstrap) refuse(by port.MemberID) {
	n.env.Halt(fmt.Errorf("member %x %w: its data directory is empty, but member %x knows it as an "+
		"existing member of cluster %x. Put its data directory back (check the mount, --data-dir "+
		"and --wal-dir) and restart it. If the data is lost, start it with --repair-from-peers, "+
		"or replace it manually: `detcdctl member remove %x`, then `detcdctl member add NAME "+
		"--learner --peer-urls=URL`, start it with an empty data directory and "+
		"--initial-cluster-state=existing, and `detcdctl member promote ID` "+
		"(see docs/disaster-recovery.md#replace-a-member)",
		uint64(n.env.ID()), ErrBootstrapped, uint64(by), n.env.Config().ClusterID, uint64(n.env.ID())))
}

var (
	markElectionsBefore = mark.Rare("a newborn does not found the cluster, since a leader may have been elected")
	markFoundedWithout  = mark.Rare("a newborn founds the cluster though not all have answered")
)

// decide founds the cluster if it is certain enough that there is none.
func (n *Bootstrap) decide() {
	if n.deciding || n.written || n.env.Stopping() || n.joins() {
		return
	}
	size := len(n.env.Config().Bootstrap)
	majority := size/2 + 1
	answered, untouched, term := 1, 1, uint64(core.FirstTerm)
	for _, a := range n.env.Config().Bootstrap {
		told, ok := n.told[a.ID]
		term = max(term, told.Term)
		// A member that has fallen silent may have got its data back since it answered.
		if !ok || n.env.Now().Sub(told.at) >= n.env.ElectionTimeout() {
			continue
		}
		answered++
		if told.Term <= core.FirstTerm {
			untouched++
		}
	}
	// Those who have heard of an election, together with those who did not answer, must be too few to have elected anybody.
	if answered < majority || untouched <= size-majority {
		markElectionsBefore.HitIf(answered >= majority)
		n.enough = 0
		return
	}
	if n.enough == 0 {
		n.enough = n.env.Now()
	}
	// The others get some time: whoever is not there when the cluster is founded is let in by a leader, which takes longer.
	if answered < size && n.env.Now().Sub(n.enough) < n.env.ElectionTimeout() {
		return
	}
	markFoundedWithout.HitIf(answered < size)
	n.env.Log(port.Info, "no peer knows of an existing cluster: bootstrapping a new one", "answers", answered, "members", size)
	n.begin(term, 0)
}

var markVoteForgotten = mark.Rare("a newborn begins in a term in which its former life may have voted")

// begin writes the beginning of the log: the entries that found the cluster, in the given term, in which this member gives no vote any more.
// vouched is the index of the entry by which a leader vouches for it; 0: it founds the cluster. The log of a member that joins begins without entries: it gets
// all of them from the leader. From then on it is as any member that
// starts again with a short log.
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
	// A number that no earlier life of this member can have reached, should it have forgotten any: what of theirs is still under way is
	// not taken for this one's.
	var incarnation uint64
	if vouched > n.env.Incarnation() {
		incarnation = vouched
	}
	n.writer.Bootstrap(hs, entries, incarnation, func() { n.alive(max(incarnation, n.env.Incarnation())) })
}

// foundingEntries are the first entries of the log, the same on every founding member: the changes that make the members those of the cluster.
func foundingEntries(members []core.Peer) ([]*raftpb.Entry, error) {
	peers := BootstrapPeers(members)
	entries := make([]*raftpb.Entry, len(peers))
	for i, p := range peers {
		data, err := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(p.ID), Context: p.Context})
		if err != nil {
			return nil, fmt.Errorf("encode initial member %x: %w", p.ID, err)
		}
		entries[i] = &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Term: new(uint64(core.FirstTerm)), Index: new(uint64(i + 1)), Data: data}
	}
	return entries, nil
}

// BootstrapPeers are the founding members in the order of their ids, so that every member's log begins alike. They are written in the oldest format
// version: other founders may be of an older build.
func BootstrapPeers(members []core.Peer) []raft.Peer {
	peers := make([]raft.Peer, 0, len(members))
	for _, p := range core.SortedPeers(members) {
		e := statemachine.Envelope{Change: &statemachine.MemberChange{Kind: statemachine.AddVoter,
			Member: statemachine.MemberInfo{ID: uint64(p.ID), Name: p.Name, PeerURLs: p.PeerURLs}}}
		peers = append(peers, raft.Peer{ID: uint64(p.ID), Context: e.Encode(format.Oldest)})
	}
	return peers
}
