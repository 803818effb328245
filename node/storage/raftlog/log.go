package raftlog

import (
	"time"

	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// Ports are the disks, workers and observer of a Log.
type Ports struct {
	// WALDisk holds the segments, SnapshotDisk the durable watermark.
	WALDisk, SnapshotDisk port.Disk
	// WALLane writes the WAL, WatermarkLane syncs the watermark, HistoryLane reads old entries.
	WALLane, WatermarkLane, HistoryLane port.Lane
	Observer                            core.Observer
}

// Hooks are the calls that a Log makes to the layers above it.
type Hooks struct {
	// Deliver passes on Raft's responses once the acknowledged state is durable.
	Deliver func([]*raftpb.Message)
	// Paused reports that the event loop takes no Ready from Raft for now.
	Paused func() bool
	// Snapshot implements raft.Storage.Snapshot.
	Snapshot func() (*raftpb.Snapshot, error)
	// FollowerFull reports that a follower takes no entries for lack of disk space.
	FollowerFull func(port.MemberID) bool
	// Closed is called when Close has finished.
	Closed func()
}

// Log is a member's Raft log. It queues Raft's storage messages, writes them to the WAL in groups,
// and delivers their responses once they are durable. The package comment lists its invariants.
type Log struct {
	env      *core.Env
	ports    *Ports
	entries  *entryStore
	catchUps catchUpTask
	stall    stallTask
	// wal is written only on the WAL lane, once the member is open.
	wal       *wal.Log
	watermark watermark
	// snapshot is the latest snapshot that the WAL records. A restart begins from it.
	snapshot core.SavedSnapshot
	// deliver is Hooks.Deliver.
	deliver func([]*raftpb.Message)
	// paused is Hooks.Paused. During a pause, finished writes continue to step Raft.
	paused func() bool
	dedup  responseDedup

	// queue holds the requests for the next write, and inFlight those of the write in flight.
	queue, inFlight []appendRequest
	// busy is set while a write is in flight.
	busy bool
	// released counts the pending requests whose entries Raft may apply before they are durable.
	released releasedRequests
	// nextQueue and batches are the buffers of the last write, kept for reuse.
	nextQueue []appendRequest
	batches   []wal.Batch
	// writes counts the writes that have begun.
	writes uint64

	// hardState is the newest hard state that Raft has handed over. Raft does so only when it
	// changes, and assumes that it becomes durable with all later entries.
	//
	// Invariant: hardState is not ahead of the entries that Raft has handed over.
	hardState *raftpb.HardState
	// durable is the newest hard state whose write has finished.
	durable *raftpb.HardState
	// lastIndex and lastTerm identify the last entry, whether it is queued or written.
	lastIndex, lastTerm uint64
	// durableLast is the index of the last entry whose write has finished.
	durableLast uint64
	// synced is durableLast, or less if a pending request replaces entries.
	synced uint64
	// applied is the last argument of Trim.
	applied uint64

	// unsettled is set if there was a write since Settle last marked the WAL.
	unsettled bool
	// lastWriteAt is when the last write finished.
	lastWriteAt port.Instant
	// writeStartedAt is when the latest write began. lastWriteDuration is that of the last finished
	// one.
	writeStartedAt    port.Instant
	lastWriteDuration time.Duration
	// closing is set by Close. Once the queue is empty, closed is set and the files are closed.
	closing  bool
	onClosed func()
	closed   bool
}

// New returns an empty Log. Recover and Open must follow.
func New(env *core.Env, ports *Ports, raft *core.RawNode, hooks Hooks) *Log {
	l := &Log{
		env:      env,
		ports:    ports,
		deliver:  hooks.Deliver,
		paused:   hooks.Paused,
		onClosed: hooks.Closed,
	}
	l.entries = &entryStore{
		confState: env.ConfState,
		readOld:   l.catchUps.buffered,
		snapshot:  hooks.Snapshot,
	}
	l.catchUps = catchUpTask{env: env, raft: raft, entries: l.entries, log: l,
		followerFull: hooks.FollowerFull}
	l.stall = stallTask{env: env, log: l}
	return l
}

// Close makes a later Flush close the WAL, once all queued writes are durable.
func (l *Log) Close() { l.closing = true }

// Closing reports whether Close was called.
func (l *Log) Closing() bool { return l.closing }

// Closed reports whether the WAL takes no more writes.
func (l *Log) Closed() bool { return l.closed }

// maybeClose closes the files if Close was called. The queue must be empty.
func (l *Log) maybeClose() {
	if !l.closing || l.busy || l.closed {
		return
	}
	l.closed = true
	log := l.wal
	file := l.watermark.file
	l.ports.WALLane.Run(func() { _ = log.Close() }, func() {
		// Errors no longer matter, since every acknowledged write is synced.
		l.ports.WatermarkLane.Run(func() { _ = errors.Join(file.Sync(), file.Close()) }, l.onClosed)
	})
}
