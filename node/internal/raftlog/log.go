package raftlog

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Ports are the disks, workers and observer of a Log.
type Ports struct {
	// WALDisk holds the segments, SnapshotDisk the durable watermark.
	WALDisk, SnapshotDisk port.Disk
	// WALLane writes the WAL, ReachLane syncs the watermark, HistoryLane reads old entries.
	WALLane, ReachLane, HistoryLane port.Lane
	Observer                        core.Observer
}

// Hooks are the calls that a Log makes to the layers above it.
type Hooks struct {
	// Deliver passes on Raft's responses once what they acknowledge is durable.
	Deliver func([]*raftpb.Message)
	// Paused reports that the event loop takes no Ready from Raft for now.
	Paused func() bool
	// Snapshot implements raft.Storage.Snapshot.
	Snapshot func() (*raftpb.Snapshot, error)
	// Closed is called when Close has finished.
	Closed func()
}

// Log is a member's Raft log. It queues Raft's storage messages, writes them to the WAL in groups,
// and delivers their responses once they are durable. The package comment lists its invariants.
type Log struct {
	env      *core.Env
	ports    *Ports
	entries  *entries
	catchUps catchUps
	stall    stall
	// log is written only on the WAL lane, once the member is open.
	log   *wal.Log
	reach reach
	// marked is the latest snapshot that the WAL records. A restart begins from it.
	marked core.SavedSnapshot
	// deliver is Hooks.Deliver.
	deliver func([]*raftpb.Message)
	// still is Hooks.Paused. During a pause, finished writes continue to step Raft.
	still   func() bool
	repeats repeats

	// queue holds the requests for the next write, and underWay those of the write in flight.
	queue, underWay []appendRequest
	// busy is set while a write is in flight.
	busy bool
	// spare and batches are the buffers of the last write, kept for reuse.
	spare   []appendRequest
	batches []wal.Batch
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

	// unsettled is set if there was a write since Settle last marked the WAL.
	unsettled bool
	// wroteAt is when the last write finished.
	wroteAt port.Instant
	// closing is set by Close. Once the queue is empty, closed is set and the files are closed.
	closing    bool
	whenClosed func()
	closed     bool
}

// New returns an empty Log. Recover and Open must follow.
func New(c *core.Env, ports *Ports, raft *core.RawNode, hooks Hooks) *Log {
	w := &Log{
		env:        c,
		ports:      ports,
		deliver:    hooks.Deliver,
		still:      hooks.Paused,
		whenClosed: hooks.Closed,
	}
	w.entries = &entries{
		confState: c.ConfState,
		past:      w.catchUps.past,
		snapshot:  hooks.Snapshot,
	}
	w.catchUps = catchUps{env: c, raft: raft, entries: w.entries, writer: w}
	w.stall = stall{env: c, writer: w, handOver: raft.TransferLeadership}
	return w
}

// Close makes a later Flush close the WAL, once all queued writes are durable.
func (w *Log) Close() { w.closing = true }

// Closing reports whether Close was called.
func (w *Log) Closing() bool { return w.closing }

// Closed reports whether the WAL takes no more writes.
func (w *Log) Closed() bool { return w.closed }

// maybeClose closes the files if Close was called. The queue must be empty.
func (w *Log) maybeClose() {
	if !w.closing || w.busy || w.closed {
		return
	}
	w.closed = true
	log := w.log
	file := w.reach.file
	w.ports.WALLane.Run(func() { _ = log.Close() }, func() {
		// Errors no longer matter, since every acknowledged write is synced.
		w.ports.ReachLane.Run(func() { _ = errors.Join(file.Sync(), file.Close()) }, w.whenClosed)
	})
}
