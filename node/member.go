package node

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Member is one member of the cluster. See the package comment for who may call it and when. It knows its parts and sequences them. What a part
// does is in the part's file; DESIGN.md says how they fit together.
type Member struct {
	core
	views
	// What a part may change it has from here; what it reads is in the core.
	raft    writableRaft
	machine writableMachine

	// The log, and what goes into it.
	entries   *entries
	writer    writer
	relays    relays
	proposals *proposals
	changes   *changes

	// What other members say, and what this one knows of them.
	peers        peers
	eras         eras
	acquaintance acquaintance
	newborn      *newborn // not nil: it is not decided yet how this member's log begins

	// What clients wait for, and leases.
	reads  *reads
	asks   *leaseAsks
	leases leaseLeader
	crowd  crowd

	// Duties, and the list of them.
	heartbeats  heartbeats
	catchUps    catchUps
	offers      offers
	transfers   transfers
	compactions compactions
	past        past
	shipper     shipper
	shadow      shadow
	sourceReads sourceReads
	retention   retention
	snapshots   snapshots
	values      valueFiles
	collector   collector
	standstill  standstill
	coldReads   *coldReads
	scratch     statemachine.Scratch // for the entry that is being applied
	mending     mending
	stop        stop
	removed     removed
	departures  departures
	hints       hints
	handOvers   handOvers
	versions    versions
	failover    failover
	stall       stall
	promotions  promotions
	compactor   compactor
	relief      relief
	shortage    shortage
	joining     joining
	tokenKeys   tokenKeys
	budget      budget
	fileNames   fileNames
	scrubs      scrubs
	valueScrubs valueScrubs
	comparisons comparisons
	points      pointHashes
	leaderless  leaderless
	lately      lately
	duties      duties
	appliers    []applier // among the duties
	nextTick    func()    // tick, bound once

	peersChanged bool // and the network was not told yet
	versionAsked bool // this leader has proposed a cluster version
}

// newMember makes a member and its parts, each with the few others that it needs.
func newMember(config Config, ports Ports) *Member {
	m := &Member{core: core{config: config, ports: ports}, entries: &entries{}}
	c := &m.core
	m.halted = m.stopServing
	m.views.core, m.views.machine = c, &m.machine
	m.hub.AttachEvents = config.Limits.AttachEvents
	m.writer = writer{core: c, entries: m.entries, deliver: m.deliver, whenClosed: m.stop.closed,
		still: m.standstill.on}
	m.relays = newRelays(c, &m.raft, m.acquaintance.knows)
	m.crowd = crowd{core: c, stall: &m.stall}
	m.coldReads = newColdReads(c, &m.views, &m.mending)
	m.standstill = standstill{core: c, mending: &m.mending, apply: func(e []*raftpb.Entry, r []*raftpb.Message) {
		m.applyEntries(e, r)
		m.publish() // in the midst of a turn: see handleReadyWithin
	}}
	m.proposals = newProposals(c, &m.relays, &m.compactions, &m.crowd, m.coldReads)
	m.changes = newChanges(c, m.proposals, m.acquaintance.knows)
	m.acquaintance = acquaintance{core: c, writer: &m.writer, propose: m.proposals.proposeBound}
	m.reads = newReads(c, m.raft.readIndex, &m.views, &m.stall, &m.crowd)
	m.sourceReads = sourceReads{core: c, views: &m.views, joining: &m.joining, linearize: m.Linearize}
	m.reads.atSource = m.sourceReads.add
	m.shadow = shadow{core: c, views: &m.views, joining: &m.joining, propose: m.proposals.proposeBound}
	m.eras = eras{core: c, writer: &m.writer}
	m.peers = peers{core: c, raft: &m.raft, writer: &m.writer, eras: &m.eras, still: m.standstill.on, outdated: m.transfers.outdated,
		swamped: m.values.swamped, answered: m.reads.answerAtOnce, handleReady: m.handleReadyWithin}
	m.asks = newLeaseAsks(c, &m.leases)
	m.leases = leaseLeader{core: c, bound: m.proposals, proof: m.reads, own: m.asks, ending: m.relays.ends}
	m.proposals.stillEnd, m.proposals.trimCheckpoints = m.leases.stillEnd, m.leases.trimCheckpoints
	m.leases.forget()
	m.heartbeats = heartbeats{core: c}
	m.catchUps = catchUps{core: c, raft: &m.raft, entries: m.entries, writer: &m.writer}
	m.offers = offers{core: c, views: &m.views}
	m.transfers = transfers{core: c, views: &m.views, offers: &m.offers, writer: &m.writer, values: &m.values, versions: &m.versions, saving: m.snapshots.saving, stepPeer: m.peers.stepPeer, handleReady: m.handleReadyWithin, report: m.raft.reportSnapshot}
	m.transfers.open()
	m.compactions = compactions{core: c, machine: &m.machine, views: &m.views}
	m.fileNames = fileNames{core: c, writer: &m.writer}
	m.past = past{core: c, writer: &m.writer, fileNames: &m.fileNames, unused: m.values.unused}
	m.retention = retention{core: c, entries: m.entries, writer: &m.writer, past: &m.past,
		awaited: m.transfers.awaited, pending: m.snapshots.pending,
		unshipped: m.shipper.unshipped}
	m.shipper = shipper{core: c, views: &m.views, entries: m.entries, writer: &m.writer,
		propose: m.proposals.proposeNote, bases: bases{core: c}, versions: &m.versions}
	m.values = valueFiles{core: c, saving: m.snapshots.writing, machine: &m.machine, writer: &m.writer}
	m.collector = collector{core: c, machine: &m.machine, values: &m.values, past: &m.past, retention: &m.retention, snapshots: &m.snapshots, transfers: &m.transfers}
	m.snapshots = snapshots{core: c, views: &m.views, writer: &m.writer, retention: &m.retention, past: &m.past, values: &m.values, receiving: m.transfers.receiver.Expecting}
	m.stop = stop{core: c, writer: &m.writer, handOver: m.raft.handOver, shutDown: m.shutDown}
	m.removed = removed{core: c, knows: m.acquaintance.knows, retire: m.retire}
	m.departures = departures{core: c, propose: m.proposals.proposeBound, gone: m.departed}
	m.hints = hints{core: c, raft: &m.raft, entries: m.entries, versions: &m.versions}
	m.handOvers = handOvers{core: c, start: m.raft.handOver}
	m.versions = versions{core: c, raise: m.proposals.proposeRaise}
	m.failover = failover{core: c, raft: &m.raft, handleReady: m.handleReadyWithin}
	m.stall = stall{core: c, writer: &m.writer, handOver: m.raft.handOver}
	m.promotions = promotions{core: c, change: m.changes.ask}
	m.compactor = compactor{core: c, propose: m.proposals.proposeBound}
	m.budget = budget{core: c, views: &m.views}
	m.relief = relief{core: c, propose: m.proposals.propose}
	m.short = ports.Space != nil // until it is known
	m.shortage = shortage{core: c, views: &m.views, writer: &m.writer, snapshots: &m.snapshots,
		joining: &m.joining, propose: m.proposals.propose}
	m.joining = joining{core: c, propose: m.proposals.propose, change: m.changes.ask}
	m.tokenKeys = tokenKeys{core: c, writer: &m.writer, propose: m.proposals.proposeBoundPair}
	m.scrubs = scrubs{core: c, writer: &m.writer, snapshots: &m.snapshots, retention: &m.retention}
	m.comparisons = comparisons{core: c, propose: m.proposals.proposeBound, points: &m.points}
	m.points = pointHashes{core: c, views: &m.views}
	m.mending = mending{core: c, machine: &m.machine, entries: m.entries, views: &m.views, snapshots: &m.snapshots, scrubs: &m.valueScrubs, mended: m.transfers.sender.Mended}
	m.valueScrubs = valueScrubs{core: c, views: &m.views, values: &m.values, mending: &m.mending}
	m.leaderless = leaderless{core: c}
	m.lately = lately{core: c}
	m.views.compacting = m.points.hold
	m.duties = m.listDuties()
	m.appliers, m.nextTick = m.duties.appliers(), m.tick
	return m
}

// departed takes notice that nothing is heard of a removed member any more.
func (m *Member) departed(id port.MemberID) {
	m.peersChanged = true
	m.leases.departed(id)
}

// Receive takes a message from another member. Messages that make no sense are dropped.
func (m *Member) Receive(from port.MemberID, payload []byte) {
	if m.failed != nil || m.writer.closing || len(payload) == 0 {
		return
	}
	if err := m.receive(from, payload); err != nil {
		m.log(port.Warn, "dropped a message from a peer", "from", from, "kind", MessageKind(payload), "error", err)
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
	if kind != kindRaft && m.eras.isApart(from) || m.standstill.drops(kind) {
		return nil
	}
	switch kind {
	case kindRaft:
		m.hints.heard(from)
		return m.peers.receive(from, payload[1:])
	case kindForward, kindForwardIn:
		return m.relays.forwarded(from, payload)
	case kindChunk:
		return m.transfers.receiver.HandleChunk(from, payload)
	case kindChunkAck:
		return m.transfers.sender.HandleAck(from, payload)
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
	m.writer.closing = true
}

// stopServing answers all that waits: this member can't go on.
func (m *Member) stopServing() {
	m.stopAll()
	m.publish()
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
