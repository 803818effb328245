package node

import (
	"fmt"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/peer"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/shadow"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Member is one member of the cluster. It owns the layers, and calls them in order (see DESIGN.md).
// The package comment has the concurrency rules.
type Member struct {
	env    *core.Owner
	ports  Ports
	layers layerPorts
	// network adds the id of the cluster history to messages. All sends must use it.
	network port.Network
	// Components that may change Raft or the state machine get a pointer to these.
	raft    core.RawNode
	machine state.Machine
	scratch logentry.Scratch // for the entry that is being applied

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
	census          *peer.Census
	failover        *peer.Failover
	leaderTransfers *peer.LeaderTransfers
	heartbeats      *peer.Heartbeats
	leaderWait      *peer.LeaderWait

	health        *health.Monitor
	catchUpLane   health.CatchUpLane // wraps Ports.HistoryLane
	handover      *health.Handover
	electionTimer *health.ElectionTimer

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
	signingKey *membership.SigningKey

	leaseClient *lease.Client
	leaseLeader *lease.Leader

	spaceMonitor  *quota.SpaceMonitor
	space         spaceVerdict // the shortage, as other layers see it
	alarmClearer  *quota.AlarmClearer
	autoCompactor *quota.AutoCompactor

	uploader    *backup.Uploader
	shadow      *shadow.Shadow
	sourceReads *shadow.SourceReads
	renewalAge  renewalAge

	shutdown  shutdown
	revisions revisionSampler

	tasks    tasks
	appliers []core.Applier // a subset of tasks
	// nextTick and turnSteps are method values, bound once to save an allocation per call.
	nextTick, turnSteps func()

	peersChanged    bool // since the last SetPeers
	versionProposed bool // this process has proposed the cluster version
}

// departed forgets a removed member from which no more messages are accepted.
func (m *Member) departed(id port.MemberID) {
	m.peersChanged = true
	m.leaseLeader.ForgetMember(id)
	m.health.Forget(id)
}

// Receive handles a peer message. It drops invalid ones.
func (m *Member) Receive(from port.MemberID, payload []byte) {
	if m.env.Err() != nil || m.log.Closing() || len(payload) == 0 {
		return
	}
	if err := m.receive(from, payload); err != nil {
		m.env.Log(port.Warn, "dropped a message from a peer", "from", from, "kind", wire.MessageKind(payload), "error", err)
	}
}

// receive handles a message by its kind.
func (m *Member) receive(from port.MemberID, payload []byte) error {
	payload, historyID, err := wire.Unseal(payload)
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
		return nil // a late response: the log is already initialized
	}
	if !m.history.Accept(from, payload, identity.HistoryID(historyID)) {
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
	case wire.KindCensus:
		return m.census.ReceiveRequest(from, payload)
	case wire.KindCensusResp:
		return m.census.ReceiveResponse(from, payload)
	case wire.KindPing:
		return m.health.ReceivePing(from, payload)
	case wire.KindHash:
		return m.hashCheck.Receive(from, payload)
	case wire.KindValue:
		return m.valueRepair.Receive(from, payload)
	case wire.KindSeries:
		return m.uploader.ReceiveSeries(from, payload)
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

// PrepareStop starts the leadership transfer of Stop early. The member keeps serving, so its
// clients' calls can finish meanwhile, but it expires no lease. Stop must follow.
func (m *Member) PrepareStop() {
	if m.env.Err() == nil && !m.env.Stopping() {
		m.env.BeginDrain()
		m.shutdown.maybeTransfer()
	}
}

// Stop shuts the member down gracefully. A leader transfers leadership if it has a successor,
// pending requests fail with ErrStopped, and the WAL is closed. done is called within about an
// election timeout, and the member does nothing after that. With continuous backup, uploading the
// last writes adds up to BackupFlushTimeout.
func (m *Member) Stop(done func()) { m.shutdown.begin(done) }

// shutDown fails all pending requests, and closes the WAL.
func (m *Member) shutDown() {
	m.stopAll()
	m.log.Close()
}

// stopServing fails all pending requests after a fatal error.
func (m *Member) stopServing(err error) {
	m.stopAll()
	m.views.Publish()
	m.ports.Observer.Failed(err)
}

// retire redirects the clients of a removed member. The member still votes for a while.
func (m *Member) retire() {
	m.changes.Stop()
	m.proposals.Retire()
	m.reads.Stop()
	m.leaseClient.Stop()
}

// stopAll fails all pending requests, and stops the background tasks.
func (m *Member) stopAll() {
	m.changes.Stop()
	m.proposals.Stop()
	m.reads.Stop()
	m.leaseClient.Stop()
	m.tasks.stop()
}

// Gone handles the network's hint that a peer's process has exited.
func (m *Member) Gone(peer port.MemberID) {
	if m.env.Err() == nil && m.bootstrap == nil && !m.env.Stopping() {
		m.failover.PeerExited(peer)
	}
}

// PeerConnected handles a peer's handshake. The network calls it before delivering any message from
// that peer's process.
func (m *Member) PeerConnected(from port.MemberID, f port.Formats) {
	if m.env.Err() != nil || m.log.Closing() {
		return
	}
	m.hashCheck.Invalidate() // the new process may have a different state
	m.history.Handshake(from, f)
	m.inbox.Handshake(from)
	m.formats.Handshake(from, f)
	switch {
	case m.env.Err() != nil:
	case m.bootstrap != nil:
		m.bootstrap.Handshake(from)
	default:
		m.census.Handshake(from)
	}
}

// OtherClusterDialed handles a handshake that the network has rejected for its cluster id.
func (m *Member) OtherClusterDialed(g links.Handshake) {
	if m.env.Err() == nil && !m.log.Closing() && m.bootstrap != nil {
		m.bootstrap.OtherClusterDialed(g)
	}
}

// ReportedRemoved handles a peer's report that this member was removed. It follows that peer's
// PeerConnected. One report is enough, unless the peer's data descends from another bootstrap or
// restore.
func (m *Member) ReportedRemoved(by port.MemberID) {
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
