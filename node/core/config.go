package core

import (
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Config is the configuration of a member. The zero value of an optional field selects its default.
type Config struct {
	// ID identifies the member. It is required. See MemberIDFor.
	ID port.MemberID
	// ClusterID identifies the cluster. It is required. See ClusterIDFor.
	ClusterID uint64
	// Bootstrap lists all members of a new cluster, including this one. It is used only if the disk
	// is empty. An empty list means that this member was added to a running cluster.
	Bootstrap []Peer
	// Joins lists other members of that running cluster. It is used until this member's own state
	// contains the membership. It may be incomplete, since peers also connect to this member.
	Joins []Peer
	// BootstrapDelay is how long the only initial member listens before it bootstraps from an empty
	// disk. If its cluster exists and has grown, the other members connect to it meanwhile.
	BootstrapDelay time.Duration
	// QuorumAdvice is added to the warning that the member repeats while it has no leader.
	QuorumAdvice string
	// RunID is a random number, drawn by the caller of Open. It distinguishes this process from all
	// others with the same ID, including those whose data was lost. A member with an empty disk
	// uses it to ignore responses that were meant for an earlier process.
	RunID uint64
	// HasRun is set if the member is known to have run before, whatever its disks contain. It then
	// refuses to start with an empty WAL.
	HasRun bool
	// Name and ClientURLs are the attributes that the member publishes. See Ports.Joined.
	Name       string
	ClientURLs []string
	// SigningKey verifies the tokens that this process issues. Unless it is zero, the member
	// publishes it.
	SigningKey logentry.SigningKey
	// ClaimVote makes a learner that has replaced a voter request its promotion after it joins.
	ClaimVote bool
	// StrictReconfig is the value of Change.Strict for that promotion.
	StrictReconfig bool

	// TickInterval is Raft's unit of time, and the heartbeat interval (default 100 ms).
	TickInterval time.Duration
	// ElectionTicks is the election timeout in ticks (default 10). The randomized timeout lies
	// between this value and twice this value.
	ElectionTicks int
	// DisablePreVote turns off the pre-vote phase of elections (etcd's --pre-vote=false).
	DisablePreVote bool
	// CampaignAtStart makes a starting member campaign once it is connected to a quorum and hears no
	// leader, without waiting for the election timeout. It needs pre-votes.
	CampaignAtStart bool
	// AvoidLeadership makes the member campaign last, and hand leadership to a healthy member that
	// does not avoid it.
	AvoidLeadership bool

	// SnapshotBytes is the growth of the WAL that triggers a snapshot (default 64 MiB). If the
	// previous snapshot is larger, its size applies instead.
	SnapshotBytes int64
	// SnapshotEntries, if not zero, also triggers a snapshot after this many entries, while one is
	// small, or no larger than the entries since the last.
	SnapshotEntries uint64
	// CatchUpEntries and CatchUpBytes limit the applied entries that stay in memory for lagging
	// followers (defaults 5,000 and 4 MiB). The WAL keeps more. A follower that is behind the WAL
	// receives a snapshot.
	CatchUpEntries uint64
	CatchUpBytes   int64
	// RetainBytes is the minimum of WAL that is kept for lagging followers, unless the state is
	// larger (default 64 MiB). The WAL also keeps CatchUpEntries entries, up to a size limit.
	RetainBytes int64
	// RetainLog is how much old WAL and how many old snapshots are kept, so that an earlier state
	// can be restored (default: none).
	RetainLog Retained
	// BackupKeep is the retention period of the backups in Ports.Backup. Zero keeps them forever.
	BackupKeep time.Duration
	// EtcdSnapshotInterval is the time between the snapshot files for etcdutl in Ports.Backup
	// (default Limits.FullBackupInterval). If it is negative, none is uploaded.
	EtcdSnapshotInterval time.Duration
	// FollowCompare is the interval at which a shadow compares its hash with that of its source
	// (default 10 min).
	FollowCompare time.Duration
	// SegmentBytes is the size of a WAL segment (default 64 MiB).
	SegmentBytes int64

	// MaxPendingRequests and MaxPendingBytes limit the proposals that are pending in this member
	// (defaults 25,000 and 320 MiB). One client may use four fifths of that. Its further requests
	// fail with ErrTooManyRequests. The same number of linearizable reads may be pending.
	MaxPendingRequests int
	MaxPendingBytes    int
	// MaxPendingLeaseOps limits the pending lease renewals and other lease queries in the same way
	// (default 1,048,576). They are small, and all clients may send theirs at once, for example
	// when they reconnect.
	MaxPendingLeaseOps int
	// MaxBatchRequests and MaxBatchBytes limit one log entry (defaults 1,024 and 1 MiB). A larger
	// request gets an entry of its own.
	MaxBatchRequests int
	MaxBatchBytes    int
	// RequestTimeout is the time after which a proposal or a linearizable read fails with an
	// unknown outcome (default 5 s plus twice the election timeout, as in etcd).
	RequestTimeout time.Duration
	// HealthyAfter is how long a peer must have been connected to count as healthy when a
	// membership change is checked (default 5 s, as in etcd).
	HealthyAfter time.Duration
	// PromoteLearners makes this member, as leader, promote learners that have been caught up for
	// HealthyAfter.
	PromoteLearners bool
	// LeaseCheckpointInterval is the time without a renewal after which the remaining TTL of a
	// lease is logged, so that the next leader continues from it (default 5 min).
	LeaseCheckpointInterval time.Duration
	// History configures the auto-compaction that this member runs as leader. The zero value keeps
	// all revisions.
	History History
	// AlarmQuota makes this member clear its own NOSPACE alarm once usage is safely below this many
	// bytes (call.Limits.QuotaBytes). If it is not positive, an operator must clear the alarm.
	AlarmQuota int64
	// QuotaBytes is call.Limits.QuotaBytes. If it is positive, a backup or a stalled transfer gives
	// up before the compacted versions that it pins would stop writes. The default is AlarmQuota.
	QuotaBytes int64
	// KnownFormat is the newest format version that this member reads (default: the newest of this
	// build). Tests use it to simulate older builds.
	KnownFormat format.Version
	// ChunkBytes is the chunk size of a snapshot transfer (default 256 KiB).
	ChunkBytes int
	// ExtraOpenFiles is how many value files may stay open in addition to the first 64.
	ExtraOpenFiles int
	// CompareInterval is the pause between two checks of the members' state hashes (default 10 s).
	CompareInterval time.Duration
	// CompareHistory, if not zero, makes the leader also compare the members' hashes at the last
	// compaction. It is the minimum interval between two such checks.
	CompareHistory time.Duration
	// ScrubInterval is the pause between two passes that verify all checksums on the disks
	// (default 1 h).
	ScrubInterval time.Duration
	// Limits bound how much work the member does at a time.
	Limits Limits
}

const (
	// DefaultTickInterval is the default of Config.TickInterval.
	DefaultTickInterval = 100 * time.Millisecond
	// DefaultMaxPendingRequests is the default of Config.MaxPendingRequests.
	DefaultMaxPendingRequests = 25000
	// HeartbeatTicks is 1, so that Config.TickInterval equals etcd's heartbeat interval.
	HeartbeatTicks = 1

	defaultElectionTicks      = 10
	defaultSnapshotBytes      = 64 << 20
	defaultCatchUpEntries     = 5000
	defaultCatchUpBytes       = 4 << 20
	defaultRetainBytes        = 64 << 20
	defaultSegmentBytes       = 64 << 20
	defaultMaxPendingBytes    = 320 << 20
	defaultMaxPendingLeaseOps = 1 << 20
	defaultMaxBatchRequests   = 1024
	defaultMaxBatchBytes      = 1 << 20
	defaultRequestTimeout     = 5 * time.Second
	defaultChunkBytes         = 256 << 10
	defaultLeaseCheckpoint    = 5 * time.Minute
	defaultHealthyAfter       = 5 * time.Second
	defaultScrubInterval      = time.Hour
	defaultCompareInterval    = 10 * time.Second
)

// WithDefaults returns the configuration with its defaults set, or an error if it is invalid.
// Fields whose defaults belong to other packages stay zero.
func (c Config) WithDefaults() (Config, error) {
	if c.ID == 0 || c.ClusterID == 0 {
		return c, errors.New("node: member id and cluster id must not be zero")
	}
	setDefault(&c.TickInterval, DefaultTickInterval)
	setDefault(&c.ElectionTicks, defaultElectionTicks)
	setDefault(&c.SnapshotBytes, defaultSnapshotBytes)
	setDefault(&c.CatchUpEntries, defaultCatchUpEntries)
	setDefault(&c.CatchUpBytes, defaultCatchUpBytes)
	setDefault(&c.RetainBytes, defaultRetainBytes)
	setDefault(&c.SegmentBytes, defaultSegmentBytes)
	setDefault(&c.MaxPendingRequests, DefaultMaxPendingRequests)
	setDefault(&c.MaxPendingBytes, defaultMaxPendingBytes)
	setDefault(&c.MaxPendingLeaseOps, defaultMaxPendingLeaseOps)
	setDefault(&c.MaxBatchRequests, defaultMaxBatchRequests)
	setDefault(&c.MaxBatchBytes, defaultMaxBatchBytes)
	setDefault(&c.KnownFormat, format.Newest)
	setDefault(&c.ChunkBytes, defaultChunkBytes)
	setDefault(&c.LeaseCheckpointInterval, defaultLeaseCheckpoint)
	setDefault(&c.HealthyAfter, defaultHealthyAfter)
	setDefault(&c.ScrubInterval, defaultScrubInterval)
	setDefault(&c.CompareInterval, defaultCompareInterval)
	setDefault(&c.RequestTimeout,
		defaultRequestTimeout+2*time.Duration(c.ElectionTicks)*c.TickInterval)
	if c.ElectionTicks <= HeartbeatTicks {
		return c, fmt.Errorf("node: the election timeout is %d heartbeat intervals; it must be "+
			"more than %d", c.ElectionTicks, HeartbeatTicks)
	}
	if c.LeaseCheckpointInterval < 0 {
		return c, fmt.Errorf("node: invalid lease checkpoint interval %v",
			c.LeaseCheckpointInterval)
	}
	if c.BackupKeep < 0 {
		return c, fmt.Errorf("node: invalid backup retention %v", c.BackupKeep)
	}
	if limit := port.MaxMessageBytes / 2; max(c.ChunkBytes, c.MaxBatchBytes) > limit {
		return c, fmt.Errorf("node: snapshot chunk size %d or batch size %d is too large for a "+
			"message; both are limited to %d bytes", c.ChunkBytes, c.MaxBatchBytes, limit)
	}
	err := errors.Join(c.History.validate(), c.Limits.setDefaults())
	return c, err
}

// Identity returns the cluster id and member id that this member's files must carry.
func (c *Config) Identity() wal.Identity {
	return wal.Identity{Cluster: c.ClusterID, Member: uint64(c.ID)}
}

// Retained limits the old WAL segments and snapshots that a member keeps. If both fields are set,
// the stricter one applies.
type Retained struct {
	// For is the retention period. Zero means no limit by age.
	For time.Duration
	// Bytes limits the total size of the WAL, the snapshots, and the value files that only these
	// refer to. Zero means no limit by size.
	Bytes int64
}

// History configures auto-compaction. At most one field may be set. The zero value disables it.
type History struct {
	// Time keeps the revisions that were readable this long ago (etcd's mode periodic).
	Time time.Duration
	// Revisions keeps this many revisions before the current one (etcd's mode revision).
	Revisions int64
}

// validate returns an error if h is invalid.
func (h *History) validate() error {
	switch {
	case h.Time < 0 || h.Revisions < 0:
		return errors.New("node: auto-compaction retention must not be negative")
	case h.Time > 0 && h.Revisions > 0:
		return errors.New("node: auto-compaction must be either periodic or by revision, not both")
	}
	return nil
}

// setDefault sets *v to d if it is zero.
func setDefault[T int | int64 | uint64 | time.Duration | format.Version](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}

// FloorFormat returns format.Floor. Only a simulated build from before that version has a lower
// one, so that tests can write old data with it.
func (c *Config) FloorFormat() format.Version { return min(format.Floor, c.KnownFormat) }
