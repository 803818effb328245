package node

import (
	"fmt"

	"github.com/detcd/detcd/node/internal/core"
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
	// Components that may change Raft or the state machine get a pointer to these.
	raft    core.WritableRaft
	machine state.WritableMachine
	scratch statemachine.Scratch // for the entry that is being applied

	views   *state.Views
	writer  *raftlog.Writer
	storage *storage.Storage

	relays    *request.Relays
	proposals *request.Proposals
	reads     *request.Reads
	crowd     *request.Crowd

	peers      *peer.Peers
	versions   *peer.Versions
	hints      *peer.Hints
	failover   *peer.Failover
	handOvers  *peer.HandOvers
	heartbeats *peer.Heartbeats
	leaderless *peer.Leaderless

	scrubs      *integrity.Scrubs
	mending     *integrity.Mending
	standstill  *integrity.Standstill
	comparisons *integrity.Comparisons
	points      *integrity.PointHashes

	newborn      *membership.Newborn // nil once the log is initialized
	acquaintance *membership.Acquaintance
	changes      *membership.Changes
	removed      *membership.Removed
	departures   *membership.Departures
	promotions   *membership.Promotions
	joining      *membership.Joining
	tokenKeys    *membership.TokenKeys

	asks   *lease.LeaseAsks
	leases *lease.LeaseLeader

	shortage  *quota.Shortage
	space     spaceVerdict // the shortage, as other layers see it
	relief    *quota.Relief
	compactor *quota.Compactor

	shipper     *shipper.Shipper
	shadow      *shadow.Shadow
	sourceReads *shadow.SourceReads

	stop   stop
	lately lately

	duties   duties
	appliers []core.Applier // among the duties
	// nextTick and turnSteps are method values, bound once to save an allocation per call.
	nextTick, turnSteps func()

	peersChanged bool // and the network was not told yet
	versionAsked bool // this leader has proposed a cluster version
}

// departed takes notice that nothing is heard of a removed member any more.
func (m *Member) departed(id port.MemberID) {
	m.peersChanged = true
	m.leases.Departed(id)
}

// Receive takes a message from another member. Messages that make no sense are dropped.
func (m *Member) Receive(from port.MemberID, payload []byte) {
	if m.env.Err() != nil || m.writer.Closing() || len(payload) == 0 {
		return
	}
	if err := m.receive(from, payload); err != nil {
		m.env.Log(port.Warn, "dropped a message from a peer", "from", from, "kind", MessageKind(payload), "error", err)
	}
}

// receive handles a message by its kind.
func (m *Member) receive(from port.MemberID, payload []byte) error {
	kind, newborn := payload[0], m.newborn
	switch {
	case kind == wire.KindNewborn:
		if newborn != nil {
			newborn.HeardFrom(from)
		}
		return m.acquaintance.Answer(from, payload)
	case kind == wire.KindNewbornAnswer && newborn != nil:
		return newborn.Hear(from, payload)
	case kind == wire.KindNewbornAnswer:
		return nil // late
	}
	m.acquaintance.Note(from)
	if newborn != nil {
		newborn.HeardFrom(from)
		return nil // lost: it will be sent again
	}
	if kind != wire.KindRaft && m.peers.OtherHistory(from) || m.standstill.Drops(kind) {
		return nil
	}
	switch kind {
	case wire.KindRaft:
		m.hints.Heard(from)
		return m.peers.Receive(from, payload[1:])
	case wire.KindForward, wire.KindForwardIn:
		return m.relays.Forwarded(from, payload)
	case wire.KindChunk:
		return m.storage.Transfers().HandleChunk(from, payload)
	case wire.KindChunkAck:
		return m.storage.Transfers().Sender().HandleAck(from, payload)
	case wire.KindLease:
		return m.leases.Receive(from, payload)
	case wire.KindLeaseAnswer:
		return m.asks.Receive(payload)
	case wire.KindReady:
		return m.changes.Asked(from, payload)
	case wire.KindReadyAnswer:
		return m.changes.Answered(payload)
	case wire.KindCommitted:
		return m.hints.Receive(from, payload)
	case wire.KindLastRun:
		return m.proposals.ReceiveLastRun(from, payload)
	case wire.KindHash:
		return m.comparisons.Receive(from, payload)
	case wire.KindValue:
		return m.mending.Receive(from, payload)
	}
	return fmt.Errorf("unknown message type %d", kind)
}

// Stop ends the member's part in the cluster in good order: a leader hands leadership over if someone can take it, requests under way are
// answered with ErrStopped, the log is closed. done is called then, within about an election timeout. The member does nothing more
// after it.
func (m *Member) Stop(done func()) { m.stop.ask(done) }

// shutDown answers what waits and closes the log.
func (m *Member) shutDown() {
	m.stopAll()
	m.writer.Close()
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
	m.asks.Stop()
}

// stopAll answers all that waits.
func (m *Member) stopAll() {
	m.changes.Stop()
	m.proposals.Stop()
	m.reads.Stop()
	m.asks.Stop()
	m.duties.end()
}

// Gone takes notice that another member's process has ended, as far as the network can tell.
func (m *Member) Gone(peer port.MemberID) {
	if m.env.Err() == nil && m.newborn == nil && !m.env.Stopping() {
		m.failover.Gone(peer)
	}
}

// Greeted takes what another member says of format versions. The network tells of it before anything else that comes from that member's run.
func (m *Member) Greeted(from port.MemberID, f port.Formats) {
	if m.env.Err() != nil || m.writer.Closing() {
		return
	}
	m.comparisons.Invalidate() // that run may have begun with another state
	m.versions.Handshake(from, f)
}

// Dismissed tells the member that another one knows of its removal. The word of one is enough, as no member's id is ever used again.
func (m *Member) Dismissed(by port.MemberID) {
	if m.env.Err() != nil || m.writer.Closing() {
		return
	}
	m.env.Log(port.Warn, "this member has been removed from its cluster", "by", by)
	m.removed.Leave()
}
