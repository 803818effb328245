package node

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// layerPorts are the subsets of Ports that the layers get.
type layerPorts struct {
	log        logPorts
	request    requestPorts
	peer       peerPorts
	storage    storagePorts
	integrity  integrityPorts
	membership membershipPorts
	lease      leasePorts
	quota      quotaPorts
	shipper    shipperPorts
	shadow     shadowPorts
}

func splitPorts(p *Ports) layerPorts {
	return layerPorts{
		log: logPorts{
			WALDisk:      p.WALDisk,
			SnapshotDisk: p.SnapshotDisk,
			WALLane:      p.WALLane,
			ReachLane:    p.ReachLane,
			HistoryLane:  p.HistoryLane,
			Observer:     p.Observer,
		},
		request: requestPorts{Network: p.Network, ValueLane: p.ValueLane, Calendar: p.Calendar},
		peer:    peerPorts{Network: p.Network},
		storage: storagePorts{
			Network:        p.Network,
			Observer:       p.Observer,
			SnapshotDisk:   p.SnapshotDisk,
			SnapshotLane:   p.SnapshotLane,
			ReachLane:      p.ReachLane,
			HistoryLane:    p.HistoryLane,
			Calendar:       p.Calendar,
			RaiseDirFormat: p.RaiseDirFormat,
			FreeMemory:     p.FreeMemory,
			BothFit:        p.BothFit,
			Budget:         p.Budget,
		},
		integrity: integrityPorts{
			Network:      p.Network,
			Observer:     p.Observer,
			SnapshotDisk: p.SnapshotDisk,
			ScrubLane:    p.ScrubLane,
			HistoryLane:  p.HistoryLane,
		},
		membership: membershipPorts{
			Network:  p.Network,
			Joined:   p.Joined,
			Serves:   p.Serves,
			TokenKey: p.TokenKey,
		},
		lease:   leasePorts{Network: p.Network},
		quota:   quotaPorts{SnapshotDisk: p.SnapshotDisk, Space: p.Space},
		shipper: shipperPorts{Backup: p.Backup, Calendar: p.Calendar},
		shadow:  shadowPorts{Follow: p.Follow, Calendar: p.Calendar, TokenKey: p.TokenKey},
	}
}

// newMember builds the layers, lowest first. A hook into a layer that is built later is a closure,
// so that it finds that layer when it is called.
func newMember(config Config, ports Ports) *Member {
	m := &Member{ports: ports, layers: splitPorts(&ports)}
	m.env = NewOwner(config, ports.Clock, ports.Logger, ports.Follow != nil, m.stopServing)
	c := &m.env.core
	m.views = newViews(m.env, &m.machine, func() { m.points.hold() })
	m.writer = newWriter(c, &m.layers.log, &m.raft, logHooks{
		Deliver:  m.deliver,
		Paused:   m.paused,
		Snapshot: func() (*raftpb.Snapshot, error) { return m.storage.OfferSnapshot() },
		Closed:   m.stop.closed,
	})
	m.wireRequests(c)
	m.wirePeers(c)
	m.wireStorage(c)
	m.wireMembership(c)
	m.wireServices(c)
	m.stop = stop{env: c, owner: m.env, writer: m.writer, handOver: m.raft.handOver, shutDown: m.shutDown}
	m.lately = lately{env: c}
	m.duties = m.listDuties()
	m.appliers = m.duties.appliers()
	m.nextTick = m.tick
	m.turnSteps = m.runTurnSteps
	return m
}

func (m *Member) paused() bool { return m.standstill.on() }

func (m *Member) lowOnSpace() bool { return m.space.LowOnSpace() }

func (m *Member) wireRequests(c *core) {
	ports := &m.layers.request
	hooks := &requestHooks{
		HasStarted: func(id port.MemberID) bool { return m.acquaintance.knows(id) },
		PeerSupports: func(id port.MemberID, v format.Version) bool {
			return m.versions.shared(id, v)
		},
		LogSuspect:   func() bool { return m.peers.LogSuspect() },
		StillExpired: func(leases []int64) bool { return m.leases.stillEnd(leases) },
		TrimCheckpoints: func(requests []*pb.InternalRaftRequest) bool {
			return m.leases.trimCheckpoints(requests)
		},
		AwaitCompaction: func(rev int64, done func()) { m.storage.AwaitCompaction(rev, done) },
		AwaitValue:      m.AwaitValue,
		ReadAtSource:    func(done func(*statemachine.View, error)) { m.sourceReads.add(done) },
	}
	m.crowd = newCrowd(c, m.writer)
	m.relays = newRelays(c, hooks, &m.raft)
	m.proposals = newProposals(c, ports, hooks, m.writer, m.views, m.relays, m.crowd)
	m.reads = newReads(c, ports, hooks, &m.raft, m.writer, m.views, m.crowd)
}

func (m *Member) wirePeers(c *core) {
	ports := &m.layers.peer
	m.peers = newPeers(c, &m.raft, m.writer, peerHooks{
		Paused:       m.paused,
		Backpressure: func() bool { return m.storage.Backpressure() },
		Obsolete: func(from port.MemberID, msg *raftpb.Message) bool {
			return m.storage.Transfers().outdated(from, msg)
		},
		AnswerReadIndex: m.reads.answerAtOnce,
		HandleReady:     m.handleReadyWithin,
	})
	m.versions = newVersions(c, ports, m.proposals)
	m.hints = newHints(c, ports, &m.raft, m.writer, m.versions)
	m.failover = newFailover(c, &m.raft, m.handleReadyWithin)
	m.handOvers = newHandOvers(c, &m.raft)
	m.heartbeats = newHeartbeats(c)
	m.leaderless = newLeaderless(c)
}

// wireStorage builds the storage layer, and the integrity layer that verifies it.
func (m *Member) wireStorage(c *core) {
	hooks := storageHooks{
		StepPeer:     m.peers.stepPeer,
		HandleReady:  m.handleReadyWithin,
		PeerFormat:   m.versions.NewestOf,
		BackedUp:     func() uint64 { return m.shipper.unshipped() },
		LowOnSpace:   m.lowOnSpace,
		LowOnMemory:  func() bool { return m.space.LowOnMemory() },
		ValueDamaged: func(v *statemachine.ValueError) { m.mending.damaged(v) },
	}
	m.storage = newStorage(c, &m.layers.storage, hooks, &m.raft, m.writer, m.views, &m.machine)

	ports := &m.layers.integrity
	m.scrubs = newScrubs(c, ports, m.writer, m.storage)
	m.mending = newMending(c, ports, m.writer, m.views, &m.machine, m.storage)
	m.standstill = newStandstill(c, m.mending, func(e []*raftpb.Entry, r []*raftpb.Message) {
		m.applyEntries(e, r)
		m.views.publish() // in the middle of a turn: see handleReadyWithin
	})
	m.points = newPointHashes(c, ports, m.views)
	m.comparisons = newComparisons(c, ports, m.proposals, m.points)
}

func (m *Member) wireMembership(c *core) {
	ports := &m.layers.membership
	m.acquaintance = newAcquaintance(c, ports, m.writer, m.proposals)
	m.changes = newChanges(c, ports, m.proposals, m.acquaintance, m.versions.ExpectRemoval)
	m.removed = newRemoved(c, m.acquaintance, m.retire)
	m.departures = newDepartures(c, m.proposals, m.departed)
	m.promotions = newPromotions(c, ports, m.changes)
	m.joining = newJoining(c, ports, m.proposals, m.changes)
	m.tokenKeys = newTokenKeys(c, ports, m.writer, m.proposals)
}

// wireServices builds the top layers: leases, quotas, backups and the shadow.
func (m *Member) wireServices(c *core) {
	m.asks, m.leases = newLeases(c, &m.layers.lease, m.proposals, leaseHooks{
		Linearize:       m.reads.linearize,
		ProposalsQueued: m.proposals.boundWait,
		Revoking:        m.relays.ends,
	})

	m.shortage = newShortage(c, &m.layers.quota, m.writer, m.proposals, quotaHooks{
		Joining:     m.joining.pending,
		StateMemory: func() int64 { return m.machine.Memory() },
		ReplayBytes: m.storage.ReplayBytes,
	})
	m.space = m.shortage
	m.relief = newRelief(c, m.proposals, m.lowOnSpace)
	m.compactor = newCompactor(c, m.proposals)

	hooks := shipperHooks{FormatObstacle: m.versions.formatObstacle, LowOnSpace: m.lowOnSpace}
	m.shipper = newShipper(c, &m.layers.shipper, hooks, m.writer, m.views, m.proposals)

	m.shadow = newShadow(c, &m.layers.shadow, m.views, m.proposals, m.joining)
	m.sourceReads = newSourceReads(c, &m.layers.shadow, m.views, m.joining, m.Linearize)
}

// spaceVerdict is what the quota layer has concluded about memory and disk.
type spaceVerdict interface {
	LowOnSpace() bool
	LowOnMemory() bool
}
