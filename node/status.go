package node

import (
	"cmp"
	"errors"
	"slices"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// Status is what a member says of itself, as of its last turn.
type Status struct {
	ID        port.MemberID
	ClusterID uint64
	Standing
	// ExpectsLeader says that no leader is known, and that this has been so for less than an
	// election timeout: there will most likely be one soon.
	ExpectsLeader bool
	Learner       bool
	Committed     uint64 // log index
	Applied       uint64 // log index
	// PendingProposals and PendingReads wait in this member. Changes of the members that it has to put into its log as leader are proposals, too, whoever has asked for them.
	PendingProposals, PendingReads int
	// Waiting tells, as of the last tick, which clients have many requests waiting here, or were refused
	// some lately; those with the most, the most first. It is shared: don't change it.
	Waiting []Waiting
	// ProposalsFailed counts requests whose outcome was not seen in time, SlowReads rounds of reads that the leader did not answer within
	// half a second or so (see Limits.ReadRetryTicks), ReadsFailed reads that were given up, and LateHeartbeats how often this member, as leader, sent its heartbeats more
	// than two intervals after those before; all since the member was opened.
	ProposalsFailed, SlowReads, ReadsFailed, LateHeartbeats uint64
	// Health is the member's verdict on itself.
	Health Health
	// Stalled says that the disk of the log has not finished a write within an election timeout.
	Stalled bool
	// Unsynced counts the applied entries that are durable on a quorum, but not yet on this member.
	Unsynced uint64
	// Short says that the cluster must store no more, as this member has too little memory, or too
	// little disk space while it is needed for a quorum.
	Short bool
	// Backpressure reports that storage lags behind the writes, so large ones should wait.
	Backpressure bool
	// Installing says that another member's snapshot is on its way here, or being put in place.
	Installing bool
	// Leases counts what happened to leases; LeasesHeld are those whose deadlines this member keeps, as leader.
	Leases     LeaseCounts
	LeasesHeld int
	// LeaseAnswers are those that this member remembers as leader, for members that ask again.
	LeaseAnswers int
	// SnapshotIndex is the log index of the newest snapshot on the disk.
	SnapshotIndex uint64
	// SnapshotsFailed counts the snapshots of this member's own that could not be written since it
	// was opened. SnapshotOverdue says that the last one could not: the log grows until one can.
	SnapshotsFailed uint64
	SnapshotOverdue bool
	// Memory is about how many bytes of memory the state takes.
	Memory int64
	// PinnedViews are the views in use besides the published one. Compaction takes nothing away from them, so one that is held for
	// long keeps memory; OldestView is the log index of the oldest, the published one included.
	PinnedViews int
	OldestView  uint64
	// HistoryID tells this cluster's data from that of another bootstrap or restore with the same
	// cluster id. It is 0 until the log is initialized, and if the cluster began before format 13.
	HistoryID uint64
	// Foreign are the peers that were recently heard from another history.
	Foreign []port.MemberID
	// Corrupt says that this member's state is not that of the others: an alarm names it, or it has ended for that reason.
	Corrupt bool
	// Points are the hashes of the last revisions to which the history was compacted, in order. They are shared: don't change them.
	Points []PointHash
	// Lately is a revision of some minutes ago.
	Lately Lately
	// Backup is how the backups in a bucket stand.
	Backup BackupStatus
	// Follow is how this member follows another cluster.
	Follow FollowStatus
	// Format is the cluster's format version, as far as this member has applied the log.
	Format format.Version
	// Failed says why the member can't go on; nil while it can.
	Failed error
}

// Status returns the member's state. Call it within a turn.
func (m *Member) Status() Status {
	applied, _ := m.machine.Applied()
	pinned, oldest := m.machine.PinnedViews()
	snapshotsFailed, overdue := m.storage.SnapshotFailures()
	return Status{
		ID:               m.env.ID(),
		ClusterID:        m.env.Config().ClusterID,
		Standing:         Standing{Term: m.env.Term(), Leader: m.env.Leader(), Role: m.env.Role()},
		ExpectsLeader:    m.leaderWait.Expected(),
		Learner:          m.isLearner(),
		HistoryID:        uint64(m.history.ID()),
		Foreign:          m.history.Foreign(),
		Committed:        m.raft.BasicStatus().GetCommit(),
		Applied:          applied,
		PendingProposals: m.proposals.Pending() + m.changes.Pending() + m.appender.QueuedChanges(),
		PendingReads:     m.reads.Pending(),
		Waiting:          m.backlog.Clients(),
		ProposalsFailed:  m.proposals.Failures(),
		Corrupt:          m.machine.Corrupt(uint64(m.env.ID())) || errors.Is(m.env.Err(), ErrDiffers),
		Points:           m.compactionHashes.Known(),
		Lately:           m.revisions.oldest,
		Backup:           m.shipper.Status(),
		Follow:           m.sourceReads.Status(),
		Format:           m.machine.Format(),
		SlowReads:        m.reads.Retries(),
		ReadsFailed:      m.reads.Failures(),
		LateHeartbeats:   m.heartbeats.Late(),
		Health:           m.health.Verdict(),
		Stalled:          m.log.Stalled(),
		Unsynced:         applied - min(applied, m.log.SyncedIndex()),
		Short:            m.spaceMonitor.NeedsAlarm(),
		Backpressure:     m.storage.Lags(m.spaceMonitor.ReplayTarget()),
		Installing:       m.storage.Transfers().Installing(),
		Leases:           m.leaseLeader.Counts(),
		LeasesHeld:       m.leaseLeader.Len(),
		LeaseAnswers:     m.leaseLeader.CachedResponses(),
		SnapshotIndex:    m.log.Snapshot().Index,
		SnapshotsFailed:  snapshotsFailed,
		SnapshotOverdue:  overdue,
		Memory:           m.machine.Memory(),
		PinnedViews:      pinned,
		OldestView:       oldest,
		Failed:           m.env.Err(),
	}
}

// ShownTerm is the term that clients are shown. After a promotion it lies above the source's.
func (s *Status) ShownTerm() uint64 { return s.Term + s.Follow.TermOffset }

// PointHash returns what a member remembers of a revision to which the history was compacted.
func (s *Status) PointHash(revision int64) (h PointHash, known bool) {
	i, known := slices.BinarySearchFunc(s.Points, revision, func(h PointHash, r int64) int { return cmp.Compare(h.Revision, r) })
	if known {
		h = s.Points[i]
	}
	return h, known
}

// isLearner reports whether clients see this member as a learner. A pending voter is none.
func (m *Member) isLearner() bool {
	if !slices.Contains(m.env.ConfState().GetLearners(), uint64(m.env.ID())) {
		return false
	}
	self, _ := m.machine.Member(uint64(m.env.ID()))
	return self.Learner
}
