package node

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// ClusterVersion is the cluster version that this software's members set: the minor version of the etcd API that they serve. What is
// applied depends on it, never on the software a member happens to run.
const ClusterVersion = "3.7.0"

// applyConfChange applies a change of the cluster's members.
func (m *Member) applyConfChange(index, term uint64, p core.Proposal) {
	m.applyChange(index, term, p.Envelope)
	m.views.UpdateConfState()
	m.configureRaft()
	m.peersChanged = true
	m.reportConfiguration(index)
	if index > m.log.InitialHardState().GetCommit() { // not what a start applies again
		m.departures.Sync()
		// After a crash this member might wait for the vote of one that is removed and gone, and
		// there might be no leader to tell it again.
		m.log.AfterCommitSync(index, func() {})
	}
}

// configureRaft changes Raft's configuration to the state's members. One entry changes at most one
// voter, though a repair also adds a learner.
func (m *Member) configureRaft() {
	m.assertStoredConfState() // Raft may ask for a snapshot within these calls
	current := m.env.RaftConfState()
	want := m.env.ConfState()
	apply := func(kind raftpb.ConfChangeType, ids, except []uint64) {
		for _, id := range ids {
			if !slices.Contains(except, id) {
				m.raft.ApplyConfChange(&raftpb.ConfChange{Type: kind.Enum(), NodeId: &id})
			}
		}
	}
	apply(raftpb.ConfChangeAddNode, want.GetVoters(), current.GetVoters())
	apply(raftpb.ConfChangeAddLearnerNode, want.GetLearners(), current.GetLearners())
	apply(raftpb.ConfChangeRemoveNode, slices.Concat(current.GetVoters(), current.GetLearners()),
		slices.Concat(want.GetVoters(), want.GetLearners()))
	m.assertRaftConfState()
}

func (m *Member) reportConfiguration(index uint64) {
	cs := m.env.RaftConfState()
	m.ports.Observer.Reconfigured(Configuration{Index: index, Members: m.machine.Members(),
		Voters: cs.GetVoters(), Learners: cs.GetLearners()})
}

// applyChange applies the envelope of a configuration change.
func (m *Member) applyChange(index, term uint64, envelope *statemachine.Envelope) {
	if envelope == nil {
		m.machine.ApplyNothing(index, term)
		return
	}
	results, fresh := m.machine.Apply(index, term, envelope, true)
	m.appender.EntryApplied(envelope)
	if fresh && m.proposedHere(envelope) {
		m.respondToChange(envelope, index, results)
	}
}

// respondToChange answers whoever has asked this member for a change. The answer leaves once the disk says that the change is committed. Else the member could forget that
// in a crash, and the operator has acted on the answer meanwhile: of two members, the removed one is gone for good, and the other one would wait for its vote.
func (m *Member) respondToChange(e *statemachine.Envelope, index uint64, results []statemachine.Result) {
	respond := func() { m.proposals.Respond(e.Sequence, index, results) }
	if m.machine.Removed(uint64(m.env.ID())) {
		m.removal.OnExit(respond)
		return
	}
	m.log.AfterCommitSync(index, respond)
}

// maybeSetPeers tells the network who the members are, if that has changed.
func (m *Member) maybeSetPeers() {
	if m.peersChanged {
		m.setPeers()
	}
}

// setPeers tells the network who the members are, once a turn. Until this member's state has come to where it is a member itself, those it was told of at its start are
// members, too: the founders of its cluster, or those whom it joins.
func (m *Member) setPeers() {
	m.peersChanged = false
	m.departures.Sync()
	var peers []port.Peer
	add := func(p port.Peer) {
		if p.ID != m.env.ID() && !slices.ContainsFunc(peers, func(o port.Peer) bool { return o.ID == p.ID }) {
			peers = append(peers, p)
		}
	}
	for _, p := range m.machine.Members() {
		add(port.Peer{ID: port.MemberID(p.ID), URLs: p.PeerURLs})
	}
	for _, id := range m.machine.RemovedMembers() {
		add(m.departures.Peer(port.MemberID(id)))
	}
	applied, _ := m.machine.Applied()
	if _, isMember := m.machine.Member(uint64(m.env.ID())); !isMember || applied < uint64(len(m.env.Config().Bootstrap)) {
		for _, p := range core.SortedPeers(core.InitialPeers(m.env.Config())) {
			add(port.Peer{ID: p.ID, URLs: p.PeerURLs})
		}
	}
	m.ports.Network.SetPeers(peers)
}

// decideVersion has the leader set the cluster version, once, as soon as it can: members wait for it before they serve clients.
func (m *Member) decideVersion() {
	if m.env.Role() != Leader || m.env.Stopping() || m.versionProposed || m.machine.ClusterVersion() != "" {
		return
	}
	if _, term := m.machine.Applied(); term != m.env.Term() {
		return
	}
	if m.formats.MaybeUpgrade(m.env.Now()) {
		return // the format comes first, so that clients never meet a new cluster in an old one
	}
	m.versionProposed = true
	request := &pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: ClusterVersion}}
	statemachine.Itself.Sign(request)
	m.Propose(core.InternalRank, request, func(_ Applied, err error) {
		if err != nil {
			m.versionProposed = false
		}
	})
}
