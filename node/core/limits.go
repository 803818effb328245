package core

import (
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/statemachine"
)

// These limits are constants, since they must be equal on all members.
const (
	// MaxLeaseOps is the maximum number of operations in a lease message. Peers reject more.
	MaxLeaseOps = 1024
	// LeaseWindow is how far, in sequence numbers, a member's lease messages may be reordered. The
	// leader remembers its responses within this window.
	LeaseWindow = 256
)

// MaxPendingChanges limits the membership changes that are pending in a member. It is far more than
// an operator makes by hand.
const MaxPendingChanges = 64

// Limits bound how much work a member does at a time, and how long it pauses in between. Zero
// selects the default. Production always uses the defaults, so operators need not know these
// values. The simulator draws very small ones, so that a short run reaches full queues and split
// transfers.
//
// The members of a cluster may have different limits. No limit changes the meaning of a log entry,
// or what a peer accepts. Values that must be equal on all members are constants, such as
// statemachine.SessionWindow and transfer.GiveUpTicks.
type Limits struct {
	// AppendBytes limits the entries in one MsgApp (default 1 MiB). A larger entry is sent alone.
	AppendBytes int
	// AppendsInFlight limits the MsgApps in flight to one follower (default 2,048). A follower
	// acknowledges them after its fsync, so a slow disk needs a large window. All these
	// acknowledgements must fit into the transport's queue of urgent messages.
	AppendsInFlight int
	// AppendsInFlightBytes limits their total size (default 32 MiB). It is less than the network
	// buffers for a peer. Beyond that the network drops messages, and Raft must resend them.
	AppendsInFlightBytes int
	// UncommittedBytes limits the uncommitted entries in a leader's log (default 1 GiB). Beyond it
	// the leader drops proposals. The pending proposals of three members stay below the default. So
	// it is reached only if a quorum answers heartbeats but cannot write, where the log would
	// otherwise grow for as long as clients retry.
	UncommittedBytes int
	// ApplyBytes limits the committed entries in one Ready (default 16 MiB).
	ApplyBytes int
	// RunAheadBytes limits the entries that may be applied before they are durable on this member
	// (default 32 MiB). Beyond it the member waits for its own disk.
	RunAheadBytes int
	// BatchesInFlight limits this member's in-flight proposal batches, and the span of their
	// sequence numbers (default and maximum statemachine.SessionWindow/2). It stays below the
	// deduplication window, so that an in-flight batch is never mistaken for a duplicate.
	BatchesInFlight int
	// ProposedBytes limits the total cost of these batches (default 8 MiB). A request costs its
	// size plus a fixed overhead. Further requests are queued in the member, where clients are
	// served round-robin. A disk writes the default amount in some tens of milliseconds.
	ProposedBytes int

	// FirstSequence is the initial value of the counters that number batches, ReadIndex requests,
	// lease messages and snapshot streams in this process (default 0).
	FirstSequence int

	// ReadRounds limits the ReadIndex requests in flight (default 8). Reads that arrive meanwhile
	// share the next one.
	ReadRounds int
	// ReadRetryTicks is the time after which an unanswered ReadIndex request is retried (default
	// 5).
	ReadRetryTicks int

	// LeaseMessages limits the lease messages in flight (default 64).
	LeaseMessages int
	// LeaseOpsPerMessage limits the operations in one lease message (default and maximum 1,024).
	LeaseOpsPerMessage int
	// LeaseSpan limits the span of these messages' sequence numbers (default and maximum 256).
	LeaseSpan int
	// ExpiriesPerTick limits the leases that expire in one tick (default 512), so that a leader
	// with many expired leases still serves other requests.
	ExpiriesPerTick int
	// CheckpointsPerTick limits the lease checkpoints in one tick (default 5,000).
	CheckpointsPerTick int
	// CheckpointsPerRequest limits the lease checkpoints in one request (default 1,000).
	CheckpointsPerRequest int

	// CompactEvents is the number of events that one step of a compaction sweep visits (default
	// 2,000).
	CompactEvents int
	// CompactPause is the pause between two such steps (default 1 ms).
	CompactPause time.Duration
	// CompactionInterval is the maximum interval of periodic auto-compaction (default 1 h, as in
	// etcd).
	CompactionInterval time.Duration
	// CompactionCheck is the interval of auto-compaction by revision (default 5 min, as in etcd).
	CompactionCheck time.Duration
	// RemovalTicks is how long a physical compaction waits for views that pin the data it would
	// remove (default 10). The view of a snapshot that is being written or sent may be pinned for
	// minutes.
	RemovalTicks int

	// ReadBackChunks limits one WAL read for a lagging follower, in units of Config.ChunkBytes
	// (default 16).
	ReadBackChunks int
	// ReadAheadChunks limits the entries that are buffered for that follower and not yet
	// acknowledged, in the same unit (default 64).
	ReadAheadChunks int
	// LogReadBytes is the size of one WAL read at startup (default 1 MiB). See wal.Options.
	LogReadBytes int
	// LogScanBytes is the size of one read beyond the end of the WAL (default 64 KiB).
	LogScanBytes int
	// WatermarkSyncWithin is the interval at which the durable watermark is synced while the WAL is
	// being written (default 1 s). It bounds the WAL damage that a power loss can hide. See package
	// wal.
	WatermarkSyncWithin time.Duration
	// IdleAfter is the time without a write after which the WAL counts as idle (default 500 ms).
	// With less, each occasional put would cost two more syncs.
	IdleAfter time.Duration

	// SmallSnapshotBytes is the snapshot size up to which Config.SnapshotEntries may write more
	// than the entries did (default 256 KiB).
	SmallSnapshotBytes int
	// SnapshotFillBytes is roughly how much of a snapshot is encoded at a time (default 16 KiB).
	SnapshotFillBytes int
	// SnapshotBlockBytes is the block size of a snapshot file (default and maximum 256 KiB). See
	// snapshot.Options.
	SnapshotBlockBytes int
	// SnapshotSyncBytes is how much of a snapshot is written between two syncs (default 1 MiB).
	SnapshotSyncBytes int
	// ChunksInFlight limits the snapshot chunks in flight to a follower (default 16). See
	// transfer.SenderOptions.
	ChunksInFlight int
	// ChunkRetryTicks is the time without progress after which they are resent (default 5).
	ChunkRetryTicks int

	// ValuesFrom is the minimum size of a value that moves from memory to a value file (default:
	// more than 1 KiB).
	ValuesFrom int
	// ValueMemory is how many bytes of the newest such values stay in memory (default 8 MiB).
	ValueMemory int
	// ValueFileBytes is the size to which a value file grows (default 64 MiB).
	ValueFileBytes int
	// ValueBacklogBytes is how far values may exceed ValueMemory while they are being written
	// (default 40 MiB). Beyond that, a follower applies backpressure and accepts no entries.
	ValueBacklogBytes int
	// StoreBytes is the memory budget for keys, small values and their history (default:
	// unlimited). While it is exceeded, values of at least SmallFrom bytes also move to files.
	StoreBytes int64
	// CacheBytes limits the memory for copies of values that are in files (default: none). They get
	// only what the state leaves of StoreBytes.
	CacheBytes int64
	// PlainBytes is the total size of the value files from which on values are compressed or stored
	// as deltas (default: always). See values.Options.
	PlainBytes int64
	// SmallFrom defaults to 256. A value in a file still takes about 110 bytes of memory.
	SmallFrom int
	// HistoryBytes is the memory budget for superseded versions and their values (default 12 MiB).
	// Beyond it, the oldest values of at least HistoryFrom bytes move to files.
	HistoryBytes int64
	// HistoryFrom defaults to 128. Such a value in a file still takes about 50 bytes of memory.
	HistoryFrom int

	// ScrubBytes is roughly the size of one read of the scrubber (default 256 KiB). It grows for
	// a large store.
	ScrubBytes int
	// ScrubPause is the minimum pause between two such reads (default 100 ms).
	ScrubPause time.Duration
	// RepairBytes limits the values that were fetched from peers for a repair, and are not yet in a
	// file (default 4 MiB). One value may always be requested.
	RepairBytes int
	// ColdReadBytes is roughly how much is read from value files for one write's read set or
	// response before other writes are served (default 1 MiB).
	ColdReadBytes int

	// AttachEvents limits the events that are scanned for a watch that starts at a past revision
	// (default 4,096). See watch.Registry.
	AttachEvents int

	// UploadInterval is the minimum interval between two uploads of log entries (default 5 s).
	UploadInterval time.Duration
	// SurveyInterval is the minimum interval at which the bucket is listed and pruned (default 1
	// h).
	SurveyInterval time.Duration

	// FollowInterval is the interval at which a shadow polls its source's revision (default 1 s).
	// shadow.Leader derives its other intervals from it.
	FollowInterval time.Duration
	// FollowBytes is roughly the maximum size of an entry with the source's changes (default 1
	// MiB).
	FollowBytes int
	// FollowBacklog is how many missed revisions a shadow reads by a watch rather than from a
	// snapshot (default 10,000).
	FollowBacklog int

	// FullBackupInterval is the age at which a full backup, and the file for etcdutl, is followed
	// by a new one if anything was written (default 24 h).
	FullBackupInterval time.Duration
	// FullBackupAfterBytes is the minimum log size that triggers a full backup earlier (default 1
	// MiB). The log since the last full backup must also be as large as that backup.
	FullBackupAfterBytes int64
}

// SnapshotOf returns a reader that encodes view as a snapshot, SnapshotFillBytes at a time.
func (l *Limits) SnapshotOf(view *statemachine.View) *statemachine.SnapshotReader {
	r := view.Snapshot()
	if l.SnapshotFillBytes > 0 {
		r.FillBytes = l.SnapshotFillBytes
	}
	return r
}

// setDefaults sets the defaults, except those that belong to other packages. It returns an error if
// the limits are invalid.
func (l *Limits) setDefaults() error {
	lowest := min(
		l.AppendBytes, l.AppendsInFlight, l.AppendsInFlightBytes, l.UncommittedBytes, l.ApplyBytes,
		l.BatchesInFlight, l.ProposedBytes, l.ReadRounds, l.ReadRetryTicks, l.LeaseMessages,
		l.LeaseOpsPerMessage, l.LeaseSpan, l.ExpiriesPerTick, l.CheckpointsPerTick,
		l.CheckpointsPerRequest, l.CompactEvents, l.RemovalTicks, l.ReadBackChunks,
		l.ReadAheadChunks, l.LogReadBytes, l.LogScanBytes, l.SnapshotFillBytes,
		l.SnapshotBlockBytes, l.SnapshotSyncBytes, l.ChunksInFlight, l.ChunkRetryTicks,
		l.AttachEvents, l.ScrubBytes, l.ValuesFrom, l.ValueMemory, l.ValueFileBytes, l.SmallFrom,
		l.FirstSequence, l.HistoryFrom, l.RepairBytes, l.ColdReadBytes, l.ValueBacklogBytes,
		l.RunAheadBytes, l.SmallSnapshotBytes)
	if lowest < 0 ||
		min(l.StoreBytes, l.HistoryBytes, l.FullBackupAfterBytes, l.CacheBytes, l.PlainBytes) < 0 ||
		min(l.UploadInterval, l.SurveyInterval, l.FullBackupInterval, l.FollowInterval) < 0 ||
		min(l.FollowBytes, l.FollowBacklog) < 0 ||
		min(l.CompactPause, l.CompactionInterval, l.CompactionCheck) < 0 ||
		min(l.WatermarkSyncWithin, l.IdleAfter, l.ScrubPause) < 0 {
		return errors.New("node: limits must not be negative")
	}
	setDefault(&l.AppendBytes, 1<<20)
	setDefault(&l.AppendsInFlight, 2048)
	setDefault(&l.AppendsInFlightBytes, 32<<20)
	setDefault(&l.UncommittedBytes, 1<<30)
	setDefault(&l.ApplyBytes, 16<<20)
	setDefault(&l.RunAheadBytes, 32<<20)
	setDefault(&l.BatchesInFlight, statemachine.SessionWindow/2)
	setDefault(&l.ProposedBytes, 8<<20)
	setDefault(&l.ReadRounds, 8)
	setDefault(&l.ReadRetryTicks, 5)
	setDefault(&l.LeaseMessages, 64)
	setDefault(&l.LeaseOpsPerMessage, MaxLeaseOps)
	setDefault(&l.LeaseSpan, LeaseWindow)
	setDefault(&l.ExpiriesPerTick, 512)
	setDefault(&l.CheckpointsPerTick, 5000)
	setDefault(&l.CheckpointsPerRequest, 1000)
	setDefault(&l.CompactEvents, 2000)
	setDefault(&l.CompactPause, time.Millisecond)
	setDefault(&l.CompactionInterval, time.Hour)
	setDefault(&l.CompactionCheck, 5*time.Minute)
	setDefault(&l.RemovalTicks, 10)
	setDefault(&l.ReadBackChunks, 16)
	setDefault(&l.ReadAheadChunks, 64)
	setDefault(&l.WatermarkSyncWithin, time.Second)
	setDefault(&l.IdleAfter, 500*time.Millisecond)
	setDefault(&l.SmallSnapshotBytes, 256<<10)
	setDefault(&l.ValuesFrom, 1<<10+1)
	setDefault(&l.ValueMemory, 8<<20)
	setDefault(&l.ValueBacklogBytes, 40<<20)
	setDefault(&l.SmallFrom, 256)
	setDefault(&l.UploadInterval, 5*time.Second)
	setDefault(&l.SurveyInterval, time.Hour)
	setDefault(&l.FollowInterval, time.Second)
	setDefault(&l.FollowBytes, 1<<20)
	setDefault(&l.FollowBacklog, 10_000)
	setDefault(&l.FullBackupInterval, 24*time.Hour)
	setDefault(&l.FullBackupAfterBytes, 1<<20)
	setDefault(&l.HistoryBytes, 12<<20)
	setDefault(&l.HistoryFrom, 128)
	setDefault(&l.RepairBytes, 4<<20)
	setDefault(&l.ColdReadBytes, 1<<20)
	setDefault(&l.ScrubBytes, 256<<10)
	setDefault(&l.ScrubPause, 100*time.Millisecond)
	return l.validate()
}

// validate returns an error if the limits contradict each other or exceed a fixed maximum.
func (l *Limits) validate() error {
	switch {
	case l.AppendsInFlightBytes < l.AppendBytes:
		return fmt.Errorf("node: the limit of %d in-flight bytes per follower is below the "+
			"message size of %d", l.AppendsInFlightBytes, l.AppendBytes)
	case l.BatchesInFlight > statemachine.SessionWindow/2:
		return fmt.Errorf("node: %d in-flight batches exceed the deduplication limit of %d",
			l.BatchesInFlight, statemachine.SessionWindow/2)
	case l.LeaseOpsPerMessage > MaxLeaseOps || l.LeaseSpan > LeaseWindow:
		return fmt.Errorf("node: lease messages with %d requests, %d apart, exceed the peers' "+
			"limits of %d and %d", l.LeaseOpsPerMessage, l.LeaseSpan, MaxLeaseOps, LeaseWindow)
	}
	return nil
}
