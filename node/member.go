package node

import (
	"fmt"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Member is one member of the cluster. See the package comment for who may call it and when. It knows its parts and sequences them. What a part
// does is in the part's file; DESIGN.md says how they fit together.
type Member struct {
	env    *Owner
	ports  Ports
	layers layerPorts
	// Components that may change Raft or the state machine get a pointer to these.
	raft    writableRaft
	machine writableMachine
	scratch statemachine.Scratch // for the entry that is being applied

	views   *views
	writer  *writer
	storage *storage

	relays    *relays
	proposals *proposals
	reads     *reads
	crowd     *crowd

	peers      *peers
	versions   *versions
	hints      *hints
	failover   *failover
	handOvers  *handOvers
	heartbeats *heartbeats
	leaderless *leaderless

	scrubs      *scrubs
	mending     *mending
	standstill  *standstill
	comparisons *comparisons
	points      *pointHashes

	newborn      *newborn // nil once the log is initialized
	acquaintance *acquaintance
	changes      *changes
	removed      *removed
	departures   *departures
	promotions   *promotions
	joining      *joining
	tokenKeys    *tokenKeys

	asks   *leaseAsks
	leases *leaseLeader

	shortage  *shortage
	space     spaceVerdict // the shortage, as other layers see it
	relief    *relief
	compactor *compactor

	shipper     *shipper
	shadow      *shadow
	sourceReads *sourceReads

	stop   stop
	lately lately

	duties   duties
	appliers []applier // among the duties
	// nextTick and turnSteps are method values, bound once to save an allocation per call.
	nextTick, turnSteps func()

	peersChanged bool // and the network was not told yet
	versionAsked bool // this leader has proposed a cluster version
}

// departed takes notice that nothing is heard of a removed member any more.
func (m *Member) departed(id port.MemberID) {
	m.peersChanged = true
	m.leases.departed(id)
}

// Receive takes a message from another member. Messages that make no sense are dropped.
func (m *Member) Receive(from port.MemberID, payload []byte) {
	if m.env.Err() != nil || m.writer.Closing() || len(payload) == 0 {
		return
	}
	if err := m.receive(from, payload); err != nil {
		m.env.log(port.Warn, "dropped a message from a peer", "from", from, "kind", MessageKind(payload), "error", err)
	}
}

// receive handles a message by its kind.
func (m *Member) receive(from port.MemberID, payload []byte) error {
	kind, newborn := payload[0], m.newborn
	switch {
	case kind == kindNewborn:
		if newborn != nil {
			newborn.heardFrom(from)
		}
		return m.acquaintance.answer(from, payload)
	case kind == kindNewbornAnswer && newborn != nil:
		return newborn.hear(from, payload)
	case kind == kindNewbornAnswer:
		return nil // late
	}
	m.acquaintance.note(from)
	if newborn != nil {
		newborn.heardFrom(from)
		return nil // lost: it will be sent again
	}
	if kind != kindRaft && m.peers.OtherHistory(from) || m.standstill.drops(kind) {
		return nil
	}
	switch kind {
	case kindRaft:
		m.hints.heard(from)
		return m.peers.receive(from, payload[1:])
	case kindForward, kindForwardIn:
		return m.relays.forwarded(from, payload)
	case kindChunk:
		return m.storage.Transfers().HandleChunk(from, payload)
	case kindChunkAck:
		return m.storage.Transfers().Sender().HandleAck(from, payload)
	case kindLease:
		return m.leases.receive(from, payload)
	case kindLeaseAnswer:
		return m.asks.receive(payload)
	case kindReady:
		return m.changes.asked(from, payload)
	case kindReadyAnswer:
		return m.changes.answered(payload)
	case kindCommitted:
		return m.hints.receive(from, payload)
	case kindLastRun:
		return m.proposals.receiveLastRun(from, payload)
	case kindHash:
		return m.comparisons.receive(from, payload)
	case kindValue:
		return m.mending.receive(from, payload)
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
	m.views.publish()
	m.ports.Observer.Failed(err)
}

// retire sends clients to other members: this one was removed. It still votes for a while.
func (m *Member) retire() {
	m.changes.stop()
	m.proposals.retire()
	m.reads.stop()
	m.asks.stop()
}

// stopAll answers all that waits.
func (m *Member) stopAll() {
	m.changes.stop()
	m.proposals.stop()
	m.reads.stop()
	m.asks.stop()
	m.duties.end()
}

// Gone takes notice that another member's process has ended, as far as the network can tell.
func (m *Member) Gone(peer port.MemberID) {
	if m.env.Err() == nil && m.newborn == nil && !m.env.Stopping() {
		m.failover.gone(peer)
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
	m.env.log(port.Warn, "this member has been removed from its cluster", "by", by)
	m.removed.leave()
}
