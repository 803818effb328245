package node

import (
	"fmt"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/health"
	"github.com/detcd/detcd/node/internal/identity"
	"github.com/detcd/detcd/node/internal/integrity"
	"github.com/detcd/detcd/node/internal/lease"
	"github.com/detcd/detcd/node/internal/membership"
	"github.com/detcd/detcd/node/internal/peer"
	"github.com/detcd/detcd/node/internal/quota"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/request"
	"github.com/detcd/detcd/node/internal/shadow"
	"github.com/detcd/detcd/node/internal/shipper"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/internal/storage"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Member is one member of the cluster. See the package comment for who may call it and when. It knows its parts and sequences them. What a part
// does is in the part's file; DESIGN.md says how they fit together.
type Member struct {
	env    *core.Owner
	ports  Ports
	layers layerPorts
	// network seals messages with the history. Only it may send.
	network port.Network
	// Components that may change Raft or the state machine get a pointer to these.
	raft    core.RawNode
	machine state.Machine
	scratch statemachine.Scratch // for the entry that is being applied

	views   *state.Views
	log     *raftlog.Log
	storage *storage.Storage

	appender  *request.Appender
	proposals *request.Proposals
	reads     *request.Reads
	backlog   *request.Backlog

	inbox           *peer.Inbox
	outbox          *peer.Outbox
	outboxTimerSet  bool // see flushOutbox
	formats         *peer.Formats
	hints           *peer.CommitHints
	failover        *peer.Failover
	leaderTransfers *peer.LeaderTransfers
	heartbeats      *peer.Heartbeats
	leaderWait      *peer.LeaderWait

	health   *health.Monitor
	handover *health.Handover

	scrubber         *integrity.Scrubber
	valueRepair      *integrity.ValueRepair
	pause            *integrity.Pause
	hashCheck        *integrity.HashCheck
	compactionHashes *integrity.CompactionHashes

	history    *membership.History
	bootstrap  *membership.Bootstrap // nil once the log is initialized
	admission  *membership.Admission
	changes    *membership.Changes
	removal    *membership.Removal
	departures *membership.Departures
	promotions *membership.Promotions
	startup    *membership.Startup
	noQuorum   *membership.QuorumWarning
	tokenKeys  *membership.TokenKeys

	leaseClient *lease.Client
	leaseLeader *lease.Leader

	spaceMonitor  *quota.SpaceMonitor
	space         spaceVerdict // the shortage, as other layers see it
	alarmClearer  *quota.AlarmClearer
	autoCompactor *quota.AutoCompactor

	shipper     *shipper.Shipper
	shadow      *shadow.Shadow
	sourceReads *shadow.SourceReads

	shutdown  shutdown
	revisions revisionSampler

	tasks    tasks
	appliers []core.Applier // among the duties
	// nextTick and turnSteps are method values, bound once to save an allocation per call.
	nextTick, turnSteps func()

	peersChanged    bool // and the network was not told yet
	versionProposed bool // this leader has proposed a cluster version
}

// departed takes notice that nothing is heard of a removed member any more.
func (m *Member) departed(id port.MemberID) {
	m.peersChanged = true
	m.leaseLeader.ForgetMember(id)
	m.health.Forget(id)
}

// Receive takes a message from another member. Messages that make no sense are dropped.
func (m *Member) Receive(from port.MemberID, payload []byte) {
	if m.env.Err() != nil || m.log.Closing() || len(payload) == 0 {
		return
	}
	if err := m.receive(from, payload); err != nil {
		m.env.Log(port.Warn, "dropped a message from a peer", "from", from, "kind", MessageKind(payload), "error", err)
	}
}

// receive handles a message by its kind.
func (m *Member) receive(from port.MemberID, payload []byte) error {
	payload, history, err := wire.Unseal(payload)
	if err != nil {
		return err
	}
	kind := wire.Kind(payload)
	switch {
	case m.bootstrap != nil:
		return m.receiveUninitialized(from, kind, payload)
	case kind == wire.KindProbe:
		return m.admission.ReceiveProbe(from, payload)
	case kind == wire.KindProbeResp:
		return nil // late
	}
	if !m.history.Accept(from, payload, identity.HistoryID(history)) {
		return nil
	}
	m.admission.HeardFrom(from)
	if m.pause.Drops(kind) {
		return nil
	}
	switch kind {
	case wire.KindRaft:
		m.hints.HeardFrom(from)
		m.failover.HeardFrom(from)
		return m.inbox.Receive(from, payload[1:])
	case wire.KindForward, wire.KindForwardIn:
		return m.appender.Receive(from, payload)
	case wire.KindChunk:
		return m.storage.Transfers().HandleChunk(from, payload)
	case wire.KindChunkAck:
		return m.storage.Transfers().Sender().HandleAck(from, payload)
	case wire.KindLease:
		return m.leaseLeader.Receive(from, payload)
	case wire.KindLeaseResp:
		return m.leaseClient.Receive(payload)
	case wire.KindLearnerCheck:
		return m.changes.ReceiveLearnerCheck(from, payload)
	case wire.KindLearnerCheckResp:
		return m.changes.ReceiveLearnerCheckResp(payload)
	case wire.KindCommitHint:
		return m.hints.Receive(from, payload)
	case wire.KindLastRun:
		return m.proposals.ReceiveLastRun(from, payload)
	case wire.KindAhead:
		return m.inbox.ReceiveAhead(from, payload)
	case wire.KindPing:
		return m.health.ReceivePing(from, payload)
	case wire.KindHash:
		return m.hashCheck.Receive(from, payload)
	case wire.KindValue:
		return m.valueRepair.Receive(from, payload)
	}
	return fmt.Errorf("unknown message type %d", kind)
}

func (m *Member) receiveUninitialized(from port.MemberID, kind byte, payload []byte) error {
	switch kind {
	case wire.KindProbe:
		return m.bootstrap.ReceiveProbe(from, payload)
	case wire.KindProbeResp:
		return m.bootstrap.ReceiveProbeResp(from, payload)
	}
	m.bootstrap.HeardFrom(from)
	return nil // the sender retries
}

// Stop ends the member's part in the cluster in good order: a leader hands leadership over if someone can take it, requests under way are
// answered with ErrStopped, the log is closed. done is called then, within about an election timeout. The member does nothing more
// after it. With continuous backup, it first uploads the last writes, within BackupFlushTimeout.
func (m *Member) Stop(done func()) { m.shutdown.begin(done) }

// shutDown answers what waits and closes the log.
func (m *Member) shutDown() {
	m.stopAll()
	m.log.Close()
}

// stopServing answers all that waits: this member can't go on.
func (m *Member) stopServing(err error) {
	m.stopAll()
	m.views.Publish()
	m.ports.Observer.Failed(err)
}

// retire sends clients to other members: this one was removed. It still votes for a while.
func (m *Member) retire() {
	m.changes.Stop()
	m.proposals.Retire()
	m.reads.Stop()
	m.leaseClient.Stop()
}

// stopAll answers all that waits.
func (m *Member) stopAll() {
	m.changes.Stop()
	m.proposals.Stop()
	m.reads.Stop()
	m.leaseClient.Stop()
	m.tasks.stop()
}

// Gone takes notice that another member's process has ended, as far as the network can tell.
func (m *Member) Gone(peer port.MemberID) {
	if m.env.Err() == nil && m.bootstrap == nil && !m.env.Stopping() {
		m.failover.PeerExited(peer)
	}
}

// Greeted takes what another member says of format versions. The network tells of it before anything else that comes from that member's run.
func (m *Member) Greeted(from port.MemberID, f port.Formats) {
	if m.env.Err() != nil || m.log.Closing() {
		return
	}
	m.hashCheck.Invalidate() // that run may have begun with another state
	m.history.Handshake(from, f)
	m.inbox.Handshake(from)
	m.formats.Handshake(from, f)
	if m.bootstrap != nil && m.env.Err() == nil {
		m.bootstrap.Handshake(from)
	}
}

// Dismissed tells the member that a peer knows of its removal. It follows that peer's Greeted. The
// word of one peer is enough, unless its data descends from another bootstrap or restore.
func (m *Member) Dismissed(by port.MemberID) {
	if m.env.Err() != nil || m.log.Closing() {
		return
	}
	empty := m.bootstrap != nil && !m.bootstrap.Restored()
	accepted := empty || m.history.AcceptDismissal(by)
	if !accepted {
		return
	}
	m.env.Log(port.Warn, "this member has been removed from its cluster", "by", by)
	m.removal.Exit()
}
