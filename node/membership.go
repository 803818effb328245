package node

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ClusterVersion is the cluster version that this build proposes: the minor version of the etcd API
// that it serves. Applying entries depends on the cluster version, never on a member's build.
const ClusterVersion = "3.7.0"

// applyConfChange applies a membership change.
func (m *Member) applyConfChange(index, term uint64, p core.DecodedEntry) {
	before := slices.Clone(m.machine.Members())
	was, _ := m.machine.Member(uint64(m.env.ID()))
	m.applyChange(index, term, p.Proposal)
	m.views.UpdateConfState()
	m.configureRaft()
	m.peersChanged = true
	m.reportConfiguration(index)
	if index > m.log.InitialHardState().GetCommit() { // not replayed after a restart
		m.logMembers(before)
		m.departures.Sync()
		// If a crash lost the commit, this member might wait for a removed member's vote, with no
		// leader to resend the commit index.
		durable := func() {}
		if self, _ := m.machine.Member(uint64(m.env.ID())); was.Pending && !self.Pending {
			durable = m.startup.Activated()
		}
		m.log.AfterCommitSync(index, durable)
	}
}

// logMembers logs how the members have changed, with the messages that etcd's log queries look for.
func (m *Member) logMembers(before []logentry.MemberInfo) {
	after := m.machine.Members()
	find := func(in []logentry.MemberInfo, id uint64) int {
		return slices.IndexFunc(in,
			func(other logentry.MemberInfo) bool { return other.ID == id })
	}
	log := func(message, field string, id uint64, more ...any) {
		fields := []any{"cluster-id", fmt.Sprintf("%x", m.env.Config().ClusterID),
			"local-member-id", m.env.ID(), field, port.MemberID(id)}
		m.env.Log(port.Info, message, append(fields, more...)...)
	}
	for _, old := range before {
		if find(after, old.ID) < 0 {
			log("removed member", "removed-remote-peer-id", old.ID,
				"removed-remote-peer-urls", old.PeerURLs,
				"removed-remote-peer-is-learner", old.Learner)
		}
	}
	for _, now := range after {
		switch i := find(before, now.ID); {
		case i < 0:
			log("added member", "added-peer-id", now.ID,
				"added-peer-peer-urls", now.PeerURLs, "added-peer-is-learner", now.Learner)
		case before[i].Learner && !now.Learner:
			log("promote member", "promoted-member-id", now.ID)
		case !slices.Equal(before[i].PeerURLs, now.PeerURLs):
			log("updated member", "updated-remote-peer-id", now.ID,
				"updated-remote-peer-urls", now.PeerURLs)
		}
	}
}

// configureRaft changes Raft's configuration to the state's members. One entry changes at most one
// voter, though a repair also adds a learner.
func (m *Member) configureRaft() {
	m.assertStoredConfState() // Raft may request a snapshot within these calls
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
	m.ports.Observer.Reconfigured(core.Configuration{Index: index, Members: m.machine.Members(),
		Voters: cs.GetVoters(), Learners: cs.GetLearners()})
}

// applyChange applies the proposal of a configuration change.
func (m *Member) applyChange(index, term uint64, proposal *logentry.Proposal) {
	if proposal == nil {
		m.machine.ApplyNothing(index, term)
		return
	}
	results, fresh := m.machine.Apply(index, term, proposal, true)
	m.appender.EntryApplied(proposal)
	if fresh && m.proposedHere(proposal) {
		m.respondToChange(proposal, index, results)
	}
}

// respondToChange responds to a membership change once its commit is durable. Otherwise a crash
// could lose the commit after the operator has acted on it: in a cluster of two, the remaining
// member would wait forever for the removed member's vote.
func (m *Member) respondToChange(e *logentry.Proposal, index uint64, results []statemachine.Result) {
	respond := func() { m.proposals.Respond(e.Sequence, index, results) }
	if m.machine.Removed(uint64(m.env.ID())) {
		m.removal.OnExit(respond)
		return
	}
	m.log.AfterCommitSync(index, respond)
}

// maybeSetPeers calls setPeers if the membership has changed.
func (m *Member) maybeSetPeers() {
	if m.peersChanged {
		m.setPeers()
	}
}

// setPeers passes the membership to the network, at most once a turn. Until this member has applied
// its own addition, it includes the configured peers: the initial members, or those of the cluster
// that it joins.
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

// decideVersion proposes the cluster version once, as soon as the leader can. Members wait for it
// before they serve clients.
func (m *Member) decideVersion() {
	if m.env.Role() != core.Leader || m.env.Stopping() || m.versionProposed || m.machine.ClusterVersion() != "" {
		return
	}
	if _, term := m.machine.Applied(); term != m.env.Term() {
		return
	}
	if m.formats.MaybeUpgrade(m.env.Now()) {
		return // upgrade first, so that clients never see a new cluster in an old format
	}
	m.versionProposed = true
	request := &pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: ClusterVersion}}
	statemachine.MemberCaller.Sign(request)
	m.Propose(core.InternalPriority, request, func(_ core.Applied, err error) {
		if err != nil {
			m.versionProposed = false
		}
	})
}
