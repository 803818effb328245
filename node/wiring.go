package node

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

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
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// layerPorts are the subsets of Ports that the layers get.
type layerPorts struct {
	log        raftlog.LogPorts
	request    request.RequestPorts
	peer       peer.PeerPorts
	storage    storage.StoragePorts
	integrity  integrity.IntegrityPorts
	membership membership.MembershipPorts
	lease      lease.LeasePorts
	quota      quota.QuotaPorts
	shipper    shipper.ShipperPorts
	shadow     shadow.ShadowPorts
}

func splitPorts(p *Ports) layerPorts {
	return layerPorts{
		log: raftlog.LogPorts{
			WALDisk:      p.WALDisk,
			SnapshotDisk: p.SnapshotDisk,
			WALLane:      p.WALLane,
			ReachLane:    p.ReachLane,
			HistoryLane:  p.HistoryLane,
			Observer:     p.Observer,
		},
		request: request.RequestPorts{Network: p.Network, ValueLane: p.ValueLane, Calendar: p.Calendar},
		peer:    peer.PeerPorts{Network: p.Network},
		storage: storage.StoragePorts{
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
		integrity: integrity.IntegrityPorts{
			Network:      p.Network,
			Observer:     p.Observer,
			SnapshotDisk: p.SnapshotDisk,
			ScrubLane:    p.ScrubLane,
			HistoryLane:  p.HistoryLane,
		},
		membership: membership.MembershipPorts{
			Network:  p.Network,
			Joined:   p.Joined,
			Serves:   p.Serves,
			TokenKey: p.TokenKey,
		},
		lease:   lease.LeasePorts{Network: p.Network},
		quota:   quota.QuotaPorts{SnapshotDisk: p.SnapshotDisk, Space: p.Space},
		shipper: shipper.ShipperPorts{Backup: p.Backup, Calendar: p.Calendar},
		shadow:  shadow.ShadowPorts{Follow: p.Follow, Calendar: p.Calendar, TokenKey: p.TokenKey},
	}
}

// newMember builds the layers, lowest first. A hook into a layer that is built later is a closure,
// so that it finds that layer when it is called.
func newMember(config Config, ports Ports) *Member {
	m := &Member{ports: ports, layers: splitPorts(&ports)}
	m.env = core.NewOwner(config, ports.Clock, ports.Logger, ports.Follow != nil, m.stopServing)
	c := &m.env.Core
	m.views = state.NewViews(m.env, &m.machine, func() { m.points.Hold() })
	m.writer = raftlog.NewWriter(c, &m.layers.log, &m.raft, raftlog.LogHooks{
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
	m.stop = stop{env: c, owner: m.env, writer: m.writer, handOver: m.raft.HandOver, shutDown: m.shutDown}
	m.lately = lately{env: c}
	m.duties = m.listDuties()
	m.appliers = m.duties.appliers()
	m.nextTick = m.tick
	m.turnSteps = m.runTurnSteps
	return m
}

func (m *Member) paused() bool { return m.standstill.On() }

func (m *Member) lowOnSpace() bool { return m.space.LowOnSpace() }

func (m *Member) wireRequests(c *core.Core) {
	ports := &m.layers.request
	hooks := &request.RequestHooks{
		HasStarted: func(id port.MemberID) bool { return m.acquaintance.Knows(id) },
		PeerSupports: func(id port.MemberID, v format.Version) bool {
			return m.versions.Shared(id, v)
		},
		LogSuspect:   func() bool { return m.peers.LogSuspect() },
		StillExpired: func(leases []int64) bool { return m.leases.StillEnd(leases) },
		TrimCheckpoints: func(requests []*pb.InternalRaftRequest) bool {
			return m.leases.TrimCheckpoints(requests)
		},
		AwaitCompaction: func(rev int64, done func()) { m.storage.AwaitCompaction(rev, done) },
		AwaitValue:      m.AwaitValue,
		ReadAtSource:    func(done func(*statemachine.View, error)) { m.sourceReads.Add(done) },
	}
	m.crowd = request.NewCrowd(c, m.writer)
	m.relays = request.NewRelays(c, hooks, &m.raft)
	m.proposals = request.NewProposals(c, ports, hooks, m.writer, m.views, m.relays, m.crowd)
	m.reads = request.NewReads(c, ports, hooks, &m.raft, m.writer, m.views, m.crowd)
}

func (m *Member) wirePeers(c *core.Core) {
	ports := &m.layers.peer
	m.peers = peer.NewPeers(c, &m.raft, m.writer, peer.PeerHooks{
		Paused:       m.paused,
		Backpressure: func() bool { return m.storage.Backpressure() },
		Obsolete: func(from port.MemberID, msg *raftpb.Message) bool {
			return m.storage.Transfers().Outdated(from, msg)
		},
		AnswerReadIndex: m.reads.AnswerAtOnce,
		HandleReady:     m.handleReadyWithin,
	})
	m.versions = peer.NewVersions(c, ports, m.proposals)
	m.hints = peer.NewHints(c, ports, &m.raft, m.writer, m.versions)
	m.failover = peer.NewFailover(c, &m.raft, m.handleReadyWithin)
	m.handOvers = peer.NewHandOvers(c, &m.raft)
	m.heartbeats = peer.NewHeartbeats(c)
	m.leaderless = peer.NewLeaderless(c)
}

// wireStorage builds the storage layer, and the integrity layer that verifies it.
func (m *Member) wireStorage(c *core.Core) {
	hooks := storage.StorageHooks{
		StepPeer:     m.peers.StepPeer,
		HandleReady:  m.handleReadyWithin,
		PeerFormat:   m.versions.NewestOf,
		BackedUp:     func() uint64 { return m.shipper.Unshipped() },
		LowOnSpace:   m.lowOnSpace,
		LowOnMemory:  func() bool { return m.space.LowOnMemory() },
		ValueDamaged: func(v *statemachine.ValueError) { m.mending.Damaged(v) },
	}
	m.storage = storage.NewStorage(c, &m.layers.storage, hooks, &m.raft, m.writer, m.views, &m.machine)

	ports := &m.layers.integrity
	m.scrubs = integrity.NewScrubs(c, ports, m.writer, m.storage)
	m.mending = integrity.NewMending(c, ports, m.writer, m.views, &m.machine, m.storage)
	m.standstill = integrity.NewStandstill(c, m.mending, func(e []*raftpb.Entry, r []*raftpb.Message) {
		m.applyEntries(e, r)
		m.views.Publish() // in the middle of a turn: see handleReadyWithin
	})
	m.points = integrity.NewPointHashes(c, ports, m.views)
	m.comparisons = integrity.NewComparisons(c, ports, m.proposals, m.points)
}

func (m *Member) wireMembership(c *core.Core) {
	ports := &m.layers.membership
	m.acquaintance = membership.NewAcquaintance(c, ports, m.writer, m.proposals)
	m.changes = membership.NewChanges(c, ports, m.proposals, m.acquaintance, m.versions.ExpectRemoval)
	m.removed = membership.NewRemoved(c, m.acquaintance, m.retire)
	m.departures = membership.NewDepartures(c, m.proposals, m.departed)
	m.promotions = membership.NewPromotions(c, ports, m.changes)
	m.joining = membership.NewJoining(c, ports, m.proposals, m.changes)
	m.tokenKeys = membership.NewTokenKeys(c, ports, m.writer, m.proposals)
}

// wireServices builds the top layers: leases, quotas, backups and the shadow.
func (m *Member) wireServices(c *core.Core) {
	m.asks, m.leases = lease.NewLeases(c, &m.layers.lease, m.proposals, lease.LeaseHooks{
		Linearize:       m.reads.Linearize,
		ProposalsQueued: m.proposals.BoundWait,
		Revoking:        m.relays.Ends,
	})

	m.shortage = quota.NewShortage(c, &m.layers.quota, m.writer, m.proposals, quota.QuotaHooks{
		Joining:     m.joining.Pending,
		StateMemory: func() int64 { return m.machine.Memory() },
		ReplayBytes: m.storage.ReplayBytes,
	})
	m.space = m.shortage
	m.relief = quota.NewRelief(c, m.proposals, m.lowOnSpace)
	m.compactor = quota.NewCompactor(c, m.proposals)

	hooks := shipper.ShipperHooks{FormatObstacle: m.versions.FormatObstacle, LowOnSpace: m.lowOnSpace}
	m.shipper = shipper.NewShipper(c, &m.layers.shipper, hooks, m.writer, m.views, m.proposals)

	m.shadow = shadow.NewShadow(c, &m.layers.shadow, m.views, m.proposals, m.joining)
	m.sourceReads = shadow.NewSourceReads(c, &m.layers.shadow, m.views, m.joining, m.Linearize)
}

// spaceVerdict is what the quota layer has concluded about memory and disk.
type spaceVerdict interface {
	LowOnSpace() bool
	LowOnMemory() bool
}
