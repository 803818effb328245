package core

import (
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine/format"
)

// Config is what a member is told about itself. Zero values of the optional fields mean the default.
type Config struct {
	// ID and ClusterID name the member and its cluster; both are required (see MemberIDFor and ClusterIDFor).
	ID        port.MemberID
	ClusterID uint64
	// Bootstrap lists all members of a new cluster, this one included. It is used only when the disk is empty. None: this member was added to a running cluster.
	Bootstrap []Peer
	// Joins lists other members of that running cluster. It is used until this member's own state says who they are, and need not be complete: those who know this member
	// look for it, too.
	Joins []Peer
	// Life tells this run of the member from all others of the same id, those whose data was lost included: a number drawn at random, by whoever
	// opens the member. It lets a member with an empty disk tell answers to its own questions from those to an earlier run.
	Life uint64
	// Lived says that the member is known to have run before, apart from what its disks say: then it does not begin with an empty one.
	Lived bool
	// NewFileNames says that the data directory's format is raised already (filenames.go).
	NewFileNames bool
	// Name and ClientURLs are what the member publishes of itself: see Ports.Joined.
	Name       string
	ClientURLs []string
	// ClaimVote has a learner that has joined ask for its promotion, as it has replaced a voter.
	// StrictReconfig is Change.Strict for that.
	ClaimVote, StrictReconfig bool

	// TickInterval is raft's unit of time and the interval of heartbeats (default 100 ms).
	TickInterval time.Duration
	// ElectionTicks is how many ticks without a leader start an election (default 10); the draw is between once and twice that.
	ElectionTicks int
	// DisablePreVote turns the pre-vote phase of elections off (etcd's --pre-vote=false).
	DisablePreVote bool

	// SnapshotBytes is how many bytes of log since the last snapshot start a new one, if that snapshot was not larger
	// (default 64 MiB).
	SnapshotBytes int64
	// SnapshotEntries, if not zero, also starts a snapshot after that many log entries.
	SnapshotEntries uint64
	// CatchUpEntries and CatchUpBytes bound the applied entries kept in memory for followers that lag (defaults 5,000 and 16 MiB). The
	// log on the disk keeps more; a follower behind that is sent a snapshot.
	CatchUpEntries uint64
	CatchUpBytes   int64
	// RetainBytes is how much of the log the disk keeps at least for followers that lag, if the state is not larger (default 64 MiB); and
	// it keeps CatchUpEntries entries, within reason. See retention.go.
	RetainBytes int64
	// RetainLog is how much of the past the disks keep, so that the cluster's state can be wound back (default: none). See past.go.
	RetainLog Retained
	// BackupKeep is how far back the backups in Ports.Backup reach; 0: nothing is ever removed.
	BackupKeep time.Duration
	// FollowCompare is the time between two comparisons of a shadow's hash with its source's
	// (default 10 min).
	FollowCompare time.Duration
	// SegmentBytes is the size of a file of the log (default 64 MiB).
	SegmentBytes int64

	// MaxPendingRequests and MaxPendingBytes bound the proposals that wait in this member (defaults
	// 25,000 and 320 MiB). One client may have four fifths of that waiting (see shareOfFree). Who
	// has more is refused with ErrTooManyRequests. As many linearizable reads may wait.
	MaxPendingRequests int
	MaxPendingBytes    int
	// MaxPendingLeaseAsks bounds the renewals of leases, and other questions about them, that wait in this member (default 1,048,576); more
	// are refused likewise. They are small, and a cluster's clients may come with all of theirs at once, as when they find it again.
	MaxPendingLeaseAsks int
	// MaxBatchRequests and MaxBatchBytes bound one log entry (defaults 1,024 and 1 MiB); a single larger request still travels alone.
	MaxBatchRequests int
	MaxBatchBytes    int
	// RequestTimeout is how long a proposal or linearizable read may take before its outcome is called unknown (default 5 s and
	// twice the election timeout, as etcd).
	RequestTimeout time.Duration
	// HealthyAfter is for how long another member must have been connected to count as being there, where a change of the members is judged (default 5 s, as with etcd).
	HealthyAfter time.Duration
	// PromoteLearners has this member, while it leads, let learners vote that have kept up for HealthyAfter.
	PromoteLearners bool
	// LeaseCheckpointInterval is how much of a lease's time passes without a renewal until what remains is written into the log, so that the
	// next leader goes on from there (default 5 minutes).
	LeaseCheckpointInterval time.Duration
	// History is how much history this member keeps while it leads; the zero value is all.
	History History
	// AlarmQuota has this member end the alarm for space that it has raised, once there is room again under so many bytes (call.Limits.QuotaBytes). 0 or less: a person ends it.
	AlarmQuota int64
	// KnownFormat is the newest format version that this member reads (default: all that this build knows). Tests have members of older builds with it.
	KnownFormat format.Version
	// ChunkBytes is the size of a piece of a snapshot on its way to another member (default 256 KiB).
	ChunkBytes int
	// CompareInterval is the pause between two comparisons of the members' states (default 10 s).
	CompareInterval time.Duration
	// CompareHistory, unless 0, has the leader also compare the members' history, at the last compaction: once in so long at most.
	CompareHistory time.Duration
	// ScrubInterval is how long the disks rest after all checksums on them were compared, until that begins again (default 1 hour).
	ScrubInterval time.Duration
	// Limits bound what the member does at a time.
	Limits Limits
}

const (
	DefaultTickInterval       = 100 * time.Millisecond
	defaultElectionTicks      = 10
	defaultSnapshotBytes      = 64 << 20
	defaultCatchUpEntries     = 5000
	defaultCatchUpBytes       = 16 << 20
	defaultRetainBytes        = 64 << 20
	defaultSegmentBytes       = 64 << 20
	DefaultMaxPendingRequests = 25000
	defaultMaxPendingBytes    = 320 << 20
	defaultMaxPendingAsks     = 1 << 20
	defaultMaxBatchRequests   = 1024
	defaultMaxBatchBytes      = 1 << 20
	defaultRequestTimeout     = 5 * time.Second
	defaultChunkBytes         = 256 << 10
	defaultLeaseCheckpoint    = 5 * time.Minute
	defaultHealthyAfter       = 5 * time.Second
	defaultScrubInterval      = time.Hour
	defaultCompareInterval    = 10 * time.Second

	// heartbeatTicks: a heartbeat each tick, so that TickInterval is etcd's heartbeat interval.
	HeartbeatTicks = 1
)

// WithDefaults returns the configuration with its optional fields set, or says what is wrong with it. Limits that only other packages know stay zero.
func (c Config) WithDefaults() (Config, error) {
	if c.ID == 0 || c.ClusterID == 0 {
		return c, errors.New("node: member id and cluster id must not be zero")
	}
	defaulted(&c.TickInterval, DefaultTickInterval)
	defaulted(&c.ElectionTicks, defaultElectionTicks)
	defaulted(&c.SnapshotBytes, defaultSnapshotBytes)
	defaulted(&c.CatchUpEntries, defaultCatchUpEntries)
	defaulted(&c.CatchUpBytes, defaultCatchUpBytes)
	defaulted(&c.RetainBytes, defaultRetainBytes)
	defaulted(&c.SegmentBytes, defaultSegmentBytes)
	defaulted(&c.MaxPendingRequests, DefaultMaxPendingRequests)
	defaulted(&c.MaxPendingBytes, defaultMaxPendingBytes)
	defaulted(&c.MaxPendingLeaseAsks, defaultMaxPendingAsks)
	defaulted(&c.MaxBatchRequests, defaultMaxBatchRequests)
	defaulted(&c.MaxBatchBytes, defaultMaxBatchBytes)
	defaulted(&c.KnownFormat, format.Newest)
	defaulted(&c.ChunkBytes, defaultChunkBytes)
	defaulted(&c.LeaseCheckpointInterval, defaultLeaseCheckpoint)
	defaulted(&c.HealthyAfter, defaultHealthyAfter)
	defaulted(&c.ScrubInterval, defaultScrubInterval)
	defaulted(&c.CompareInterval, defaultCompareInterval)
	defaulted(&c.RequestTimeout, defaultRequestTimeout+2*time.Duration(c.ElectionTicks)*c.TickInterval)
	if c.ElectionTicks <= HeartbeatTicks {
		return c, fmt.Errorf("node: the election timeout is %d heartbeat intervals; it must be more than %d", c.ElectionTicks, HeartbeatTicks)
	}
	if c.LeaseCheckpointInterval < 0 {
		return c, fmt.Errorf("node: invalid lease checkpoint interval %v",
			c.LeaseCheckpointInterval)
	}
	if c.BackupKeep < 0 {
		return c, fmt.Errorf("node: invalid backup retention %v", c.BackupKeep)
	}
	if most := port.MaxMessageBytes / 2; max(c.ChunkBytes, c.MaxBatchBytes) > most {
		return c, fmt.Errorf("node: snapshot chunk size %d or batch size %d is too large for a "+
			"message; both are limited to %d bytes", c.ChunkBytes, c.MaxBatchBytes, most)
	}
	if err := errors.Join(c.History.check(), c.Limits.complete()); err != nil {
		return c, err
	}
	return c, nil
}

// Identity is whose files the member takes for its own.
func (c *Config) Identity() wal.Identity {
	return wal.Identity{Cluster: c.ClusterID, Member: uint64(c.ID)}
}

// Retained says how much of the past a member's disks keep. Where both are set, the past ends at what comes first.
type Retained struct {
	For   time.Duration // 0: its age does not matter
	Bytes int64         // of the log, of snapshots, and of files of values that only they keep; 0: their size does not matter
}

// History says how much history a leader keeps. What is older it compacts by itself. At most one of the two is set; none: nothing is compacted by itself.
type History struct {
	// Time keeps what could be read so long ago (etcd's mode periodic).
	Time time.Duration
	// Revisions keeps that many revisions before the newest one (etcd's mode revision).
	Revisions int64
}

// check refuses what can't work.
func (h *History) check() error {
	switch {
	case h.Time < 0 || h.Revisions < 0:
		return errors.New("node: auto-compaction retention must not be negative")
	case h.Time > 0 && h.Revisions > 0:
		return errors.New("node: auto-compaction must be either periodic or by revision, not both")
	}
	return nil
}

func defaulted[T int | int64 | uint64 | time.Duration | format.Version](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}
