package raftlog

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Ports are the disks and workers of a Log.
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

// Log is the way of raft's storage messages into the log. One write is under way at a time; all that comes meanwhile shares the
// next one, and its sync. Answers that depend on a write leave when it is durable.
//
// Each write ends with the newest hard state. Raft hands one over only when it changes, and takes
// for granted that it is on the disk with whatever follows. A commit index that moves causes no
// write of its own: nobody waits for it.
type Log struct {
	env      *core.Env
	ports    *Ports
	entries  *entries
	catchUps catchUps
	stall    stall
	log      *wal.Log // touched by the lane only, once the member is open
	reach    reach
	// marked is the newest snapshot that the log points at: a restart begins from it.
	marked core.SavedSnapshot
	// deliver passes on raft's answers, once what they speak of is durable.
	deliver func([]*raftpb.Message)
	// still reports a standstill: finished writes step raft, but no Ready is taken from it.
	still   func() bool
	repeats repeats
	// queue waits for the write under way.
	queue, underWay []appendRequest
	busy            bool
	// spare and batches are the memory of the last write, for the next one.
	spare   []appendRequest
	batches []wal.Batch
	// writes counts those that have begun.
	writes uint64
	// hardState is the newest that raft has handed over. Invariant: nothing in it is ahead of the
	// entries that were handed over.
	hardState *raftpb.HardState
	// durable is the newest one whose write is done.
	durable *raftpb.HardState
	// lastIndex and lastTerm are those of the last entry that was put into the queue, or is in the log.
	lastIndex, lastTerm uint64
	// unsettled: there was a write since the log was last marked as settled; wroteAt is when the last one was done.
	unsettled bool
	wroteAt   port.Instant
	// closing: the log is closed as soon as nothing is left to write, and whenClosed is called then.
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
	w.entries = &entries{confState: c.ConfState, past: w.catchUps.past, snapshot: hooks.Snapshot}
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

// maybeClose closes the log when the member stops and nothing is left to write.
func (w *Log) maybeClose() {
	if !w.closing || w.busy || w.closed {
		return
	}
	w.closed = true
	log, file := w.log, w.reach.file
	w.ports.WALLane.Run(func() { _ = log.Close() }, func() {
		// Errors matter no more: all was synced that was acknowledged.
		w.ports.ReachLane.Run(func() { _ = errors.Join(file.Sync(), file.Close()) }, w.whenClosed)
	})
}
