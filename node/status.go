package node

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/shadow"
	"github.com/detcd/detcd/node/storage/transfer"
	"github.com/detcd/detcd/statemachine/format"
)

// Status is a member's state as of its last turn.
type Status struct {
	ID        port.MemberID
	ClusterID uint64
	core.RaftState
	// ExpectsLeader reports that the leader has been unknown for less than an election timeout, so
	// one is likely soon.
	ExpectsLeader bool
	Learner       bool
	Committed     uint64 // log index
	Applied       uint64 // log index
	// PendingProposals and PendingReads count the requests waiting in this member. On a leader,
	// proposals include the queued membership changes of all members.
	PendingProposals, PendingReads int
	// Waiting lists the clients with the most queued or recently refused requests, in descending
	// order, as of the last tick. It must not be modified.
	Waiting []request.Waiting
	// These count since Open. ProposalsFailed counts proposals that timed out, SlowReads ReadIndex
	// requests unanswered for about half a second (Limits.ReadRetryTicks), ReadsFailed abandoned
	// reads, and LateHeartbeats heartbeats sent more than two intervals after the previous ones.
	ProposalsFailed, SlowReads, ReadsFailed, LateHeartbeats uint64
	// Health is the member's verdict on itself.
	Health health.Verdict
	// Stalled reports that a WAL write has not finished within an election timeout.
	Stalled bool
	// Unsynced counts the applied entries that are durable on a quorum, but not yet on this member.
	Unsynced uint64
	// NeedsSpaceAlarm reports that NOSPACE is needed: this member is low on memory, or low on disk
	// space while the quorum needs it.
	NeedsSpaceAlarm bool
	// UnpinBelow is 0, or a compaction that older views delay at too high a cost. Their readers must
	// then end.
	UnpinBelow int64
	// Backpressure reports that storage lags behind the writes, so large ones should wait.
	Backpressure bool
	// Installing reports that a peer's snapshot is being received or installed.
	Installing bool
	// Leases counts lease operations. LeasesHeld is the number of deadlines that this leader
	// tracks.
	Leases     lease.Counts
	LeasesHeld int
	// LeaseResponses is the number of lease responses that this leader caches for retries.
	LeaseResponses int
	// SnapshotIndex is the log index of the newest snapshot on the disk.
	SnapshotIndex uint64
	// NextSnapshot estimates the size of the next snapshot, in bytes. It excludes value files.
	NextSnapshot int64
	// SnapshotsFailed counts failed local snapshots since Open. SnapshotOverdue reports that the
	// last one failed, so the WAL grows until one succeeds.
	SnapshotsFailed uint64
	SnapshotOverdue bool
	// Memory estimates the state's size in memory, in bytes.
	Memory int64
	// PinnedViews counts the views in use besides the published one. Compaction cannot free their
	// data. OldestView is the log index of the oldest view, including the published one.
	PinnedViews int
	OldestView  uint64
	// HistoryID distinguishes this cluster history from another bootstrap or restore with the same
	// cluster id. It is 0 until the log is initialized, and if the cluster began before data format
	// 13.
	HistoryID uint64
	// Awaited is membership.Bootstrap.Awaited, or "" once the log is initialized.
	Awaited string
	// ForeignPeers lists the peers that recently sent messages of another cluster history.
	ForeignPeers []port.MemberID
	// Corrupt reports that this member's state differs from its peers': an alarm names it, or it
	// has halted with ErrDiffers.
	Corrupt bool
	// CompactionHashes are the hashes of the latest compaction revisions, in order. They must not
	// be modified.
	CompactionHashes []integrity.CompactionHash
	// UnhashedRevision is the latest compaction revision that is missing from CompactionHashes
	// because the store is large, or 0.
	UnhashedRevision int64
	// Transfers are the snapshots that this leader is sending.
	Transfers []transfer.Progress
	// RecentRevision is the revision of a few minutes ago.
	RecentRevision RecentRevision
	// Backup is the state of continuous backup.
	Backup backup.Status
	// Follow is this member's state as part of a shadow.
	Follow shadow.Status
	// RenewalAge is the time since this member saw a promotion's deadline restart.
	RenewalAge time.Duration
	// Format is the cluster's format version at the applied index.
	Format format.Version
	// Failed is the error that halted the member, or nil.
	Failed error
}

// Status returns the member's state. Call it within a turn.
func (m *Member) Status() Status {
	applied, _ := m.machine.Applied()
	pinned, oldest := m.machine.PinnedViews()
	snapshotsFailed, overdue := m.storage.SnapshotFailures()
	awaited := ""
	if m.bootstrap != nil {
		awaited = m.bootstrap.Awaited()
	}
	return Status{
		ID:        m.env.ID(),
		ClusterID: m.env.Config().ClusterID,
		RaftState: core.RaftState{Term: m.env.Term(), Leader: m.env.Leader(),
			Role: m.env.Role()},
		ExpectsLeader:    m.leaderWait.Expected(),
		Learner:          m.isLearner(),
		HistoryID:        uint64(m.history.ID()),
		Awaited:          awaited,
		ForeignPeers:     m.history.Foreign(),
		Committed:        m.raft.BasicStatus().GetCommit(),
		Applied:          applied,
		PendingProposals: m.proposals.Pending() + m.changes.Pending() + m.appender.QueuedChanges(),
		PendingReads:     m.reads.Pending(),
		Waiting:          m.backlog.Clients(),
		ProposalsFailed:  m.proposals.Failures(),
		Corrupt:          m.machine.Corrupt(uint64(m.env.ID())) || errors.Is(m.env.Err(), integrity.ErrDiffers),
		CompactionHashes: m.compactionHashes.Known(),
		UnhashedRevision: m.compactionHashes.Unhashed(),
		Transfers:        m.storage.Transfers().Sender().Progress(),
		RecentRevision:   m.revisions.oldest,
		Backup:           m.uploader.Status(),
		Follow:           m.sourceReads.Status(),
		RenewalAge:       m.renewalAge.age,
		Format:           m.machine.Format(),
		SlowReads:        m.reads.Retries(),
		ReadsFailed:      m.reads.Failures(),
		LateHeartbeats:   m.heartbeats.Late(),
		Health:           m.health.Verdict(),
		Stalled:          m.log.Stalled(),
		Unsynced:         applied - min(applied, m.log.SyncedIndex()),
		NeedsSpaceAlarm:  m.spaceMonitor.NeedsAlarm(),
		UnpinBelow:       m.spaceMonitor.UnpinBelow(),
		Backpressure:     m.storage.Lags(m.spaceMonitor.ReplayTarget()),
		Installing:       m.storage.Transfers().Installing(),
		Leases:           m.leaseLeader.Counts(),
		LeasesHeld:       m.leaseLeader.Len(),
		LeaseResponses:   m.leaseLeader.CachedResponses(),
		SnapshotIndex:    m.log.Snapshot().Index,
		NextSnapshot:     m.spaceMonitor.NextSnapshotBytes(),
		SnapshotsFailed:  snapshotsFailed,
		SnapshotOverdue:  overdue,
		Memory:           m.machine.Memory(),
		PinnedViews:      pinned,
		OldestView:       oldest,
		Failed:           m.env.Err(),
	}
}

// RaftStatus returns the Raft library's own status, as the JSON of etcd's /debug/vars. Call it
// within a turn.
func (m *Member) RaftStatus() string { return m.raft.Status().String() }

// ShownTerm is the term that clients are shown. After a promotion it lies above the source's.
func (s *Status) ShownTerm() uint64 { return s.Term + s.Follow.TermOffset }

// CompactionHash returns the recorded hash of a compaction revision.
func (s *Status) CompactionHash(revision int64) (h integrity.CompactionHash, known bool) {
	i, known := slices.BinarySearchFunc(s.CompactionHashes, revision, func(h integrity.CompactionHash, r int64) int { return cmp.Compare(h.Revision, r) })
	if known {
		h = s.CompactionHashes[i]
	}
	return h, known
}

// isLearner reports whether clients see this member as a learner. A new voter that is still
// catching up is a learner to Raft, but not to clients.
func (m *Member) isLearner() bool {
	if !slices.Contains(m.env.ConfState().GetLearners(), uint64(m.env.ID())) {
		return false
	}
	self, _ := m.machine.Member(uint64(m.env.ID()))
	return self.Learner
}
