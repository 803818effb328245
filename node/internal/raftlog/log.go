package raftlog

import (
	"errors"
	"fmt"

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

// Recover loads what a start has read. from is the snapshot that the entries follow, or zero.
func (w *Log) Recover(r *wal.Recovered, from core.SavedSnapshot) {
	w.entries.hardState = r.HardState
	if r.Snapshot != nil {
		w.InstallSnapshot(from)
		w.entries.reachBack(r.History)
	}
	w.entries.append(r.Entries)
	// The commit index is persisted lazily, but a snapshot holds only committed entries.
	if hs := r.HardState; hs != nil && hs.GetCommit() < from.Index {
		w.entries.hardState = &raftpb.HardState{
			Term:   new(hs.GetTerm()),
			Vote:   new(hs.GetVote()),
			Commit: new(from.Index),
		}
	}
	w.lastIndex = w.entries.last()
	w.lastTerm = w.entries.base.term
	w.note(r.Entries)
}

// Open opens the recovered WAL for writing. It blocks.
func (w *Log) Open(found *wal.Found) error {
	recovered := found.Recovered()
	log, err := found.Begin()
	if err != nil {
		return fmt.Errorf("open the WAL: %w", err)
	}
	w.log = log
	w.hardState = recovered.HardState
	w.durable = recovered.HardState
	w.unsettled = true
	if err := w.openReach(log); err != nil {
		return errors.Join(err, log.Close())
	}
	return nil
}

// Abort closes the files after a start has failed. It blocks.
func (w *Log) Abort() error { return errors.Join(w.reach.file.Close(), w.log.Close()) }

// Bootstrap writes the first entries and hard state of an empty log, and calls done when they are
// durable. A nonzero incarnation replaces the WAL's.
func (w *Log) Bootstrap(
	hs *raftpb.HardState, entries []*raftpb.Entry, incarnation uint64, done func(),
) {
	w.hardState = hs
	w.note(entries)
	w.queue = append(w.queue, appendRequest{
		batch: wal.Batch{Entries: entries, Incarnation: incarnation},
		done: func() {
			w.entries.hardState = hs
			done()
		},
	})
}

// InstallSnapshot replaces all entries by a snapshot that the WAL has recorded.
func (w *Log) InstallSnapshot(s core.SavedSnapshot) {
	w.entries.reset(s.Index, s.Term)
	w.marked = s
}

// SnapshotRewritten records the size of the latest snapshot after it was rewritten in place.
func (w *Log) SnapshotRewritten(bytes int64) { w.marked.Bytes = bytes }

// Close makes a later Flush close the WAL, once all queued writes are durable.
func (w *Log) Close() { w.closing = true }

// Closing reports whether Close was called.
func (w *Log) Closing() bool { return w.closing }

// Closed reports whether the WAL takes no more writes.
func (w *Log) Closed() bool { return w.closed }

// Trim evicts applied entries from memory, except for those that lagging followers may need.
func (w *Log) Trim(applied uint64) {
	keep := w.env.Config().CatchUpBytes
	if w.env.Alone() {
		keep /= 16 // enough for a first follower
	}
	w.entries.trim(applied, w.env.Config().CatchUpEntries, keep)
}

// CatchUpTask returns the task that reads old entries for lagging followers.
func (w *Log) CatchUpTask() core.Applier { return &w.catchUps }

// StallTask returns the task that detects a stalled disk.
func (w *Log) StallTask() core.Task { return &w.stall }
