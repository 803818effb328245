package core

import (
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/statemachine"
)

const (
	// MaxLeaseOps is how many questions a message has at most. It is the same on all members, since others refuse a longer one: no option.
	MaxLeaseOps = 1024
	// LeaseWindow is how far, in sequence numbers, a member's questions may overtake each other: the leader remembers what it answered
	// within it. It is the same on all members: no option.
	LeaseWindow = 256
)

// MaxPendingChanges is how many changes may wait in a member. Nobody makes as many by hand.
const MaxPendingChanges = 64

// Limits bound how much a member does at a time, and how long it waits until it does more. Zero means the default, which production always has: nobody
// has to know these figures to run a cluster. The simulator draws them down to very small ones. So a short run sees what a member does where something
// is full, or comes in several pieces.
//
// Members of one cluster may have different limits: none of them changes what an entry of the log means, or what other members take. What has to be equal
// on all members is a constant beside the code that needs it (statemachine.SessionWindow, leaseWindow, maxLeaseAsks, transfer.GiveUpTicks).
type Limits struct {
	// AppendBytes bounds the entries in one append message to a follower (default 1 MiB); a larger entry travels alone. AppendsUnderWay is how many such
	// messages may be unanswered (default 512). AppendsUnderWayBytes bounds what these hold (default 32 MiB): less than the network keeps waiting for
	// a peer, since of more it drops some, and raft has to go back for that.
	AppendBytes, AppendsUnderWay, AppendsUnderWayBytes int
	// UncommittedBytes bounds the entries in a leader's log that are not committed (default 1 GiB): beyond it the leader takes no proposals. Three members
	// together have less waiting. So it is reached where a majority hears the leader, but can't write: there the log would grow for as long as clients try.
	UncommittedBytes int
	// ApplyBytes bounds the entries that are applied between two looks at everything else (default 16 MiB).
	ApplyBytes int
	// BatchesUnderWay is how many batches of this member's requests may be on their way to the log, and how far their numbers are apart (default and
	// most statemachine.SessionWindow/2). It stays below the window in which the state machine tells batches apart. So no batch that is still under way
	// is ever taken for an old one.
	BatchesUnderWay int
	// ProposedBytes bounds what these batches cost together, in bytes, each request some more than
	// it has (default 8 MiB; see requestCost). What is more waits in the member, where clients take
	// turns. A disk writes so much within some hundredths of a second.
	ProposedBytes int

	// NumberedFrom is how many batches, rounds of reads, messages about leases and streams of
	// snapshots count as begun before the first one of this run of the member (default 0).
	NumberedFrom int

	// ReadRounds is how many rounds of linearizable reads are under way at a time (default 8); reads that come meanwhile share the next.
	// ReadRetryTicks is after how many ticks a round that was not answered is asked again (default 5).
	ReadRounds, ReadRetryTicks int

	// LeaseMessages is how many messages with questions about leases may be unanswered (default 64), and LeaseAsksPerMessage how many questions are in
	// one (default and most maxLeaseAsks). LeaseSpan bounds how far the numbers of these messages are apart (default and most leaseWindow).
	LeaseMessages, LeaseAsksPerMessage, LeaseSpan int
	// ExpiriesPerTick bounds how many leases end in one tick (default 512): a leader that finds many expired still has time for others.
	ExpiriesPerTick int
	// CheckpointsPerTick bounds how many leases' rests are written down in one tick (default 5,000), and CheckpointsPerRequest how many by one
	// request (default 1,000).
	CheckpointsPerTick, CheckpointsPerRequest int

	// CompactEvents is how many events a step of a compaction looks at (default 2,000), and CompactPause how long other work comes first between two
	// steps (default 1 ms).
	CompactEvents int
	CompactPause  time.Duration
	// CompactionInterval is the longest time between two compactions that a leader makes by itself where it keeps history by time (default 1 h), and CompactionCheck the time
	// between two where it keeps a number of revisions (default 5 min). Both are etcd's.
	CompactionInterval, CompactionCheck time.Duration
	// RemovalTicks is how many ticks a physical compaction waits where views in use hold on to what it would remove (default 10). Those of a snapshot that
	// is written or sent may do so for minutes.
	RemovalTicks int

	// ReadBackChunks is how much of the log on the disk is read at once for a follower that lags (default 16), and ReadAheadChunks how much is in memory
	// for it that it does not have yet (default 64). Both count pieces of Config.ChunkBytes.
	ReadBackChunks, ReadAheadChunks int
	// LogReadBytes is how much of the log a start reads at once (default 1 MiB), and LogScanBytes how much behind its end (default 64 KiB). See wal.Options.
	LogReadBytes, LogScanBytes int
	// ReachSyncWithin is how old the durable note gets that says how far the log reaches, while the log is written to (default 1 s). It bounds what damage
	// to the log a loss of power can hide (see package wal). SettleAfter is how long nothing was written until the member is at rest (default 500 ms).
	// With less, a client that puts now and then would cost two more syncs each time.
	ReachSyncWithin, SettleAfter time.Duration

	// SnapshotFillBytes is about how much of a snapshot is made at once (default 16 KiB). SnapshotBlockBytes is the size of a block of its file
	// (default and most 256 KiB), and SnapshotSyncBytes how much is written between two syncs (default 1 MiB). See snapshot.Options.
	SnapshotFillBytes, SnapshotBlockBytes, SnapshotSyncBytes int
	// ChunksUnderWay is how many pieces of a snapshot may be unanswered on their way to a follower (default 16), and ChunkRetryTicks after how many
	// ticks without progress they are sent again (default 5). See transfer.SenderOptions.
	ChunksUnderWay, ChunkRetryTicks int

	// ValuesFrom is the size in bytes from which on a value leaves the memory for a file (default: more than 1 KiB),
	// and ValueMemory how many bytes of such values stay, the newest (default 8 MiB). ValueFileBytes is
	// how large a file grows (default 64 MiB).
	ValuesFrom, ValueMemory, ValueFileBytes int
	// SwampedBytes is by how much values may pass ValueMemory while they are being written (default
	// 40 MiB). Beyond that a follower takes no entries.
	SwampedBytes int
	// StoreBytes is how much memory keys, small values and their history may take (default: any). As
	// long as they take more, values from SmallFrom bytes on leave the memory, too (default 256 bytes:
	// what stays in memory of a value that has left takes some 110).
	StoreBytes int64
	SmallFrom  int
	// HistoryBytes is how much memory replaced versions may take with their values (default 32
	// MiB). Of older ones, values from HistoryFrom bytes on leave the memory (default 128 bytes:
	// some 50 stay in their place). See aging.go.
	HistoryBytes int64
	HistoryFrom  int

	// ScrubBytes is about how much is read at once to compare checksums (default 256 KiB), and ScrubPause the least time between two such reads (default 100 ms).
	ScrubBytes int
	ScrubPause time.Duration
	// MendBytes bounds the values that other members send for damaged ones, until these are in a file
	// again (default 4 MiB). One value is always asked for.
	MendBytes int
	// ColdReadBytes is about how much is read for the findings or the answer of one write before others
	// have their turn (default 1 MiB).
	ColdReadBytes int

	// AttachEvents is how many events the hub looks at, at most, for a watch that begins in the past (default 4,096). See watch.Hub.
	AttachEvents int

	// ShipInterval is the least time between two uploads of the log (default 5 s), SurveyInterval
	// that between two looks at what the bucket holds, and between two prunings (default 1 h).
	ShipInterval, SurveyInterval time.Duration

	// FollowInterval is the time between two questions of a shadow for its source's revision (default
	// 1 s); package follow takes its other times from it. FollowBytes is about how large an entry
	// with the source's changes is at most (default 1 MiB).
	FollowInterval time.Duration
	FollowBytes    int
	// FollowBacklog is how many missed revisions a shadow reads by a watch rather than from a
	// snapshot (default 10,000).
	FollowBacklog int

	// BaseInterval is the age at which a base, and the file for etcdutl, is followed by the next if
	// anything was written (default 24 h). A base also comes once the log after the last one is as
	// large as that, and has BaseAfterBytes at least (default 1 MiB).
	BaseInterval   time.Duration
	BaseAfterBytes int64
}

// SnapshotOf begins a snapshot of a view.
func (l *Limits) SnapshotOf(view *statemachine.View) *statemachine.SnapshotReader {
	r := view.Snapshot()
	if l.SnapshotFillBytes > 0 {
		r.FillBytes = l.SnapshotFillBytes
	}
	return r
}

// complete sets the limits that are zero, but for those that other packages set, or says what can't work.
func (l *Limits) complete() error {
	if least := min(l.AppendBytes, l.AppendsUnderWay, l.AppendsUnderWayBytes, l.UncommittedBytes, l.ApplyBytes, l.BatchesUnderWay, l.ProposedBytes, l.ReadRounds, l.ReadRetryTicks,
		l.LeaseMessages, l.LeaseAsksPerMessage, l.LeaseSpan, l.ExpiriesPerTick, l.CheckpointsPerTick, l.CheckpointsPerRequest, l.CompactEvents,
		l.RemovalTicks, l.ReadBackChunks, l.ReadAheadChunks, l.LogReadBytes, l.LogScanBytes, l.SnapshotFillBytes, l.SnapshotBlockBytes,
		l.SnapshotSyncBytes, l.ChunksUnderWay, l.ChunkRetryTicks, l.AttachEvents, l.ScrubBytes, l.ValuesFrom, l.ValueMemory, l.ValueFileBytes, l.SmallFrom, l.NumberedFrom,
		l.HistoryFrom, l.MendBytes, l.ColdReadBytes, l.SwampedBytes); least < 0 ||
		min(l.StoreBytes, l.HistoryBytes, l.BaseAfterBytes) < 0 ||
		min(l.ShipInterval, l.SurveyInterval, l.BaseInterval, l.FollowInterval) < 0 ||
		min(l.FollowBytes, l.FollowBacklog) < 0 ||
		min(l.CompactPause, l.CompactionInterval, l.CompactionCheck, l.ReachSyncWithin, l.SettleAfter, l.ScrubPause) < 0 {
		return errors.New("node: limits must not be negative")
	}
	defaulted(&l.AppendBytes, 1<<20)
	defaulted(&l.AppendsUnderWay, 512)
	defaulted(&l.AppendsUnderWayBytes, 32<<20)
	defaulted(&l.UncommittedBytes, 1<<30)
	defaulted(&l.ApplyBytes, 16<<20)
	defaulted(&l.BatchesUnderWay, statemachine.SessionWindow/2)
	defaulted(&l.ProposedBytes, 8<<20)
	defaulted(&l.ReadRounds, 8)
	defaulted(&l.ReadRetryTicks, 5)
	defaulted(&l.LeaseMessages, 64)
	defaulted(&l.LeaseAsksPerMessage, MaxLeaseOps)
	defaulted(&l.LeaseSpan, LeaseWindow)
	defaulted(&l.ExpiriesPerTick, 512)
	defaulted(&l.CheckpointsPerTick, 5000)
	defaulted(&l.CheckpointsPerRequest, 1000)
	defaulted(&l.CompactEvents, 2000)
	defaulted(&l.CompactPause, time.Millisecond)
	defaulted(&l.CompactionInterval, time.Hour)
	defaulted(&l.CompactionCheck, 5*time.Minute)
	defaulted(&l.RemovalTicks, 10)
	defaulted(&l.ReadBackChunks, 16)
	defaulted(&l.ReadAheadChunks, 64)
	defaulted(&l.ReachSyncWithin, time.Second)
	defaulted(&l.SettleAfter, 500*time.Millisecond)
	defaulted(&l.ValuesFrom, 1<<10+1)
	defaulted(&l.ValueMemory, 8<<20)
	defaulted(&l.SwampedBytes, 40<<20)
	defaulted(&l.SmallFrom, 256)
	defaulted(&l.ShipInterval, 5*time.Second)
	defaulted(&l.SurveyInterval, time.Hour)
	defaulted(&l.FollowInterval, time.Second)
	defaulted(&l.FollowBytes, 1<<20)
	defaulted(&l.FollowBacklog, 10_000)
	defaulted(&l.BaseInterval, 24*time.Hour)
	defaulted(&l.BaseAfterBytes, 1<<20)
	defaulted(&l.HistoryBytes, 32<<20)
	defaulted(&l.HistoryFrom, 128)
	defaulted(&l.MendBytes, 4<<20)
	defaulted(&l.ColdReadBytes, 1<<20)
	defaulted(&l.ScrubBytes, 256<<10)
	defaulted(&l.ScrubPause, 100*time.Millisecond)
	return l.check()
}

// check refuses combinations that can't work.
func (l *Limits) check() error {
	switch {
	case l.AppendsUnderWayBytes < l.AppendBytes:
		return fmt.Errorf("node: the limit of %d in-flight bytes per follower is below the "+
			"message size of %d", l.AppendsUnderWayBytes, l.AppendBytes)
	case l.BatchesUnderWay > statemachine.SessionWindow/2:
		return fmt.Errorf("node: %d in-flight batches exceed the deduplication limit of %d", l.BatchesUnderWay, statemachine.SessionWindow/2)
	case l.LeaseAsksPerMessage > MaxLeaseOps || l.LeaseSpan > LeaseWindow:
		return fmt.Errorf("node: lease messages with %d requests, %d apart, exceed the peers' "+
			"limits of %d and %d", l.LeaseAsksPerMessage, l.LeaseSpan,
			MaxLeaseOps, LeaseWindow)
	}
	return nil
}
