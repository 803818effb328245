package node

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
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
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// layerPorts are the subsets of Ports that the layers get.
type layerPorts struct {
	log        raftlog.Ports
	request    request.Ports
	peer       peer.Ports
	storage    storage.Ports
	integrity  integrity.Ports
	membership membership.Ports
	lease      lease.Ports
	quota      quota.Ports
	backup     backup.Ports
	shadow     shadow.Ports
}

func (m *Member) splitPorts() {
	p := m.ports
	m.network = m.history.Network(p.Network)
	p.Network = m.network
	m.catchUpLane.Lane = p.HistoryLane
	p.HistoryLane = &m.catchUpLane
	m.layers = layerPorts{
		log: raftlog.Ports{
			WALDisk:       p.WALDisk,
			SnapshotDisk:  p.SnapshotDisk,
			WALLane:       p.WALLane,
			WatermarkLane: p.WatermarkLane,
			HistoryLane:   p.HistoryLane,
			Observer:      p.Observer,
		},
		request: request.Ports{
			Network:   p.Network,
			ValueLane: p.ValueLane,
			WallClock: p.WallClock,
			TraceRead: p.TraceRead,
		},
		peer: peer.Ports{Network: p.Network},
		storage: storage.Ports{
			Network:             p.Network,
			Observer:            p.Observer,
			SnapshotDisk:        p.SnapshotDisk,
			SnapshotLane:        p.SnapshotLane,
			WatermarkLane:       p.WatermarkLane,
			HistoryLane:         p.HistoryLane,
			WallClock:           p.WallClock,
			FreeMemory:          p.FreeMemory,
			Compacted:           p.Compacted,
			CheckSnapshotMemory: p.CheckSnapshotMemory,
			Budget:              p.Budget,
			CacheBudget:         p.CacheBudget,
		},
		integrity: integrity.Ports{
			Network:      p.Network,
			Observer:     p.Observer,
			SnapshotDisk: p.SnapshotDisk,
			ScrubLane:    p.ScrubLane,
			HistoryLane:  p.HistoryLane,
		},
		membership: membership.Ports{
			Network: p.Network,
			Joined:  p.Joined,
			Serves:  p.Serves,
		},
		lease:  lease.Ports{Network: p.Network},
		quota:  quota.Ports{SnapshotDisk: p.SnapshotDisk, Space: p.Space},
		backup: backup.Ports{Backup: p.Backup, WallClock: p.WallClock, Network: p.Network},
		shadow: shadow.Ports{Follow: p.Follow, WallClock: p.WallClock, TokenKey: p.TokenKey},
	}
}

// newMember builds the layers, lowest first. A hook into a layer that is built later is a closure,
// so that it finds that layer when it is called.
func newMember(config core.Config, ports Ports) *Member {
	m := &Member{ports: ports}
	m.env = core.NewOwner(config, ports.Clock, ports.Logger, ports.Follow != nil, m.stopServing)
	env := &m.env.Env
	m.views = state.New(m.env, &m.machine, func() { m.compactionHashes.BeforeCompaction() })
	m.log = raftlog.New(env, &m.layers.log, &m.raft, raftlog.Hooks{
		Deliver:  m.deliver,
		Paused:   m.paused,
		Snapshot: func() (*raftpb.Snapshot, error) { return m.storage.OfferSnapshot() },
		Closed:   m.shutdown.onWALClosed,

		FollowerFull: func(id port.MemberID) bool { return m.health.IsFull(id) },
	})
	m.history = membership.NewHistory(env, m.log)
	m.splitPorts()
	m.wireRequests(env)
	m.wirePeers(env)
	m.wireStorage(env)
	m.wireMembership(env)
	m.wireServices(env)
	m.wireHealth(env)
	m.shutdown = shutdown{env: env, owner: m.env, log: m.log, transferLeadership: m.raft.TransferLeadership,
		successor: m.handover.Successor, shutDown: m.shutDown, flushBackup: m.uploader.Flush}
	m.revisions = revisionSampler{env: env}
	m.tasks = m.listTasks()
	m.appliers = m.tasks.appliers()
	m.nextTick = m.tick
	m.turnSteps = m.runTurnSteps
	return m
}

func (m *Member) paused() bool { return m.pause.Active() }

func (m *Member) lowOnSpace() bool { return m.space.LowOnSpace() }

func (m *Member) mustUnpin(compacted int64) bool { return m.spaceMonitor.MustUnpin(compacted) }

func (m *Member) wireRequests(env *core.Env) {
	ports := &m.layers.request
	hooks := &request.Hooks{
		HasStarted: func(id port.MemberID) bool { return m.admission.HasStarted(id) },
		LogSuspect: func() bool { return m.inbox.LogSuspect() },
		CannotApply: func(retries bool) error {
			switch h := m.health.Verdict(); {
			case h.Cause == DiskFull:
				return core.ErrNotProposable
			case retries && h.Cause == WALStalled && h.Wait != 0:
				return rpctypes.ErrGRPCTimeout
			}
			return nil
		},
		Successor:    func() port.MemberID { return m.handover.Successor() },
		StillExpired: func(leases []int64) bool { return m.leaseLeader.StillExpired(leases) },
		TrimCheckpoints: func(requests []*pb.InternalRaftRequest) bool {
			return m.leaseLeader.TrimCheckpoints(requests)
		},
		AwaitCompaction: func(rev int64, done func()) { m.storage.AwaitCompaction(rev, done) },
		AwaitValue:      m.AwaitValue,
		ReadAtSource:    func(done func(*statemachine.View, error)) { m.sourceReads.Add(done) },
	}
	m.backlog = request.NewBacklog(env, m.log)
	m.appender = request.NewAppender(env, hooks, &m.raft)
	m.proposals = request.NewProposals(env, ports, hooks, m.log, m.views, m.appender, m.backlog)
	m.reads = request.NewReads(env, ports, hooks, &m.raft, m.views, m.backlog)
}

func (m *Member) wirePeers(env *core.Env) {
	ports := &m.layers.peer
	m.inbox = peer.NewInbox(env, ports, &m.raft, m.log, peer.Hooks{
		Paused: m.paused,
		Backpressure: func(msg *raftpb.Message) bool {
			return m.storage.Backpressure() || m.health.RefusesEntries() ||
				!m.spaceMonitor.Admit(msg)
		},
		Obsolete: func(from port.MemberID, msg *raftpb.Message) bool {
			return m.storage.Transfers().Obsolete(from, msg) || m.departures.TakeResponse(from, msg)
		},
		Hold: func(msg *raftpb.Message) bool { return m.census.Hold(msg) },
		Heartbeat: func(from port.MemberID, msg *raftpb.Message, report []byte) error {
			return m.health.Observe(from, msg, report)
		},
		Responded:       m.env.NoteResponse,
		RejectEra:       m.history.RejectEra,
		AnswerReadIndex: m.reads.AnswerReadIndex,
		HandleReady:     m.handleReadyWithin,
	})
	m.outbox = peer.NewOutbox(env.Config().Limits.AppendBytes, m.sendRaft)
	m.formats = peer.NewFormats(env, ports, m.proposals, m.history.Origin)
	m.hints = peer.NewCommitHints(env, ports, &m.raft, m.log)
	m.census = peer.NewCensus(env, ports, m.log, m.formats, m.inbox)
	m.failover = peer.NewFailover(env, ports, &m.raft, m.handleReadyWithin)
	m.leaderTransfers = peer.NewLeaderTransfers(env, &m.raft)
	m.heartbeats = peer.NewHeartbeats(env)
	m.leaderWait = peer.NewLeaderWait(env)
}

// wireStorage builds the storage layer, and the integrity layer that verifies it.
func (m *Member) wireStorage(env *core.Env) {
	hooks := storage.Hooks{
		StepPeer:     m.inbox.Step,
		HandleReady:  m.handleReadyWithin,
		BackedUp:     func() uint64 { return m.uploader.NeedsAfter() },
		LowOnSpace:   m.lowOnSpace,
		MustUnpin:    m.mustUnpin,
		DiskFull:     func() bool { return m.spaceMonitor.DiskFull() },
		LowOnMemory:  func() bool { return m.space.LowOnMemory() },
		ValueDamaged: func(v *store.ValueError) { m.valueRepair.ReportDamage(v) },
	}
	m.storage = storage.New(env, &m.layers.storage, hooks, &m.raft, m.log, m.views, &m.machine)

	ports := &m.layers.integrity
	m.scrubber = integrity.NewScrubber(env, ports, m.log, m.storage)
	m.valueRepair = integrity.NewValueRepair(env, ports, m.log, m.views, &m.machine, m.storage)
	m.pause = integrity.NewPause(env, m.valueRepair, func(e []*raftpb.Entry, r []*raftpb.Message) {
		m.applyEntries(e, r)
		m.views.Publish() // in the middle of a turn: see handleReadyWithin
	})
	m.compactionHashes = integrity.NewCompactionHashes(env, ports, m.views)
	m.hashCheck = integrity.NewHashCheck(env, ports, m.proposals, m.compactionHashes)
}

func (m *Member) wireMembership(env *core.Env) {
	ports := &m.layers.membership
	m.admission = membership.NewAdmission(env, ports, m.log, m.history, m.proposals)
	m.changes = membership.NewChanges(env, ports, m.proposals, m.admission,
		func(id port.MemberID) bool { return m.health.IsFull(id) })
	m.removal = membership.NewRemoval(env, m.admission, m.retire)
	m.departures = membership.NewDepartures(env, ports, m.log, m.proposals, m.departed)
	m.promotions = membership.NewPromotions(env, ports, m.changes)
	m.signingKey = membership.NewSigningKey(env, m.proposals)
	m.startup = membership.NewStartup(env, ports, m.proposals, m.changes, m.signingKey,
		m.storage.Transfers().Installing, func() bool { return m.formats.MaybeUpgrade(env.Now()) })
	m.noQuorum = membership.NewQuorumWarning(env, ports, func() bool { return m.bootstrap == nil })
}

// wireServices builds the top layers: leases, quotas, backups and the shadow.
func (m *Member) wireServices(env *core.Env) {
	m.leaseClient, m.leaseLeader = lease.New(env, &m.layers.lease, m.proposals, lease.Hooks{
		Linearize:       m.reads.Linearize,
		ProposalsQueued: m.proposals.QueuedInTerm,
		Revoking:        m.appender.Revoking,
	})

	m.spaceMonitor = quota.NewSpaceMonitor(env, &m.layers.quota, m.log, m.proposals, quota.Hooks{
		Joining:      m.startup.Pending,
		ReplayBytes:  m.storage.ReplayBytes,
		TakeSnapshot: m.storage.RenewSnapshot,
	})
	m.space = m.spaceMonitor
	m.alarmClearer = quota.NewAlarmClearer(env, m.proposals, func() bool { return m.space.KeepsAlarm() },
		m.storage.Transfers().Sender().Acknowledged)
	m.autoCompactor = quota.NewAutoCompactor(env, m.proposals)

	hooks := backup.Hooks{MustUnpin: m.mustUnpin, StoredReader: m.storage.Transfers().StoredReader,
		StateHashAt: m.hashCheck.Lookup, Published: m.startup.Published,
		FirstOpenFile: m.storage.Transfers().FirstOpenFile,
		ScrubbedBelow: m.valueRepair.ScrubbedBelow}
	m.uploader = backup.New(env, &m.layers.backup, hooks, m.log, m.views, m.proposals)

	m.shadow = shadow.New(env, &m.layers.shadow, m.views, m.proposals, m.startup)
	m.renewalAge.env = env
	m.sourceReads = shadow.NewSourceReads(env, &m.layers.shadow, m.views, m.startup, m.Linearize)
}

func (m *Member) wireHealth(env *core.Env) {
	hooks := health.Hooks{
		WALWait:      m.log.WriteWait,
		ReadTicks:    func() int { return m.storage.ValueFiles().ReadTicks() },
		CatchUpTicks: m.catchUpLane.Ticks,
		Outrun:       m.log.Outrun,
		Proposing:    func() bool { return m.proposals.Pending() > 0 },
		RenewalWait:  func() time.Duration { return m.leaseClient.Wait() },
	}
	m.health = health.NewMonitor(env, m.network, hooks)
	m.electionTimer = health.NewElectionTimer(env, hooks)
	m.handover = health.NewHandover(env, m.health, m.electionTimer, &m.raft, health.Replication{
		LastIndex: m.log.LastIndex, Chunks: m.storage.Transfers().Sender().Acknowledged,
	})
}

// spaceVerdict reports the quota layer's latest check of free memory and disk space.
type spaceVerdict interface {
	LowOnSpace() bool
	LowOnMemory() bool
	KeepsAlarm() bool
}
